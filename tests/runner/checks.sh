#!/usr/bin/env bash
# The checks of `tests/run --cluster` that need no server. All of them run, also after a failure.
# Usage: checks.sh PROGRAM
cd "$(dirname "$0")/../.." || exit
code=0
for check in tests/checks/shellcheck.sh tests/checks/ruff.sh tests/checks/deny.sh tests/checks/book.sh tests/checks/seed.sh; do $check || code=1; done
tests/checks/static.sh "${1:?usage: checks.sh PROGRAM}" || code=1
PROVISION_BIN=$1 tests/checks/vagrant.sh || code=1
exit $code
