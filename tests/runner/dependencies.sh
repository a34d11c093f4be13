#!/usr/bin/env bash
# Writes a tar of the dependencies that tests/run has compiled, without anything that was compiled from this repository.
set -euo pipefail
cd "$(dirname "$0")/../.."
host=$(rustc -vV | sed -n 's/^host: //p')
# Cargo compares the times of these files, and only this format keeps their fractions of a second.
tar -c --format=posix --exclude='*provision*' --exclude='suite-*' --exclude='fuzz_bounded-*' \
    target/{,"$host"/}debug/{.fingerprint,build,deps}
