#!/usr/bin/env bash
# The checks of `tests/run --cluster` that need no server. All of them run, also after a failure.
# Usage: checks.sh PROGRAM
cd "$(dirname "$0")/../.." || exit
code=0
for check in tests/shellcheck.sh tests/ruff.sh tests/deny.sh tests/book.sh tests/seed.sh; do $check || code=1; done
tests/static.sh "${1:?usage: checks.sh PROGRAM}" || code=1
PROVISION_BIN=$1 tests/vagrant.sh || code=1
exit $code
