#!/usr/bin/env bash
# Builds provision from a commit of this repository, unless FILE exists. With the flags of tests/run in the environment,
# it reuses the dependencies that tests/run has compiled.
# Usage: released.sh COMMIT FILE
set -euo pipefail
cd "$(dirname "$0")/../.."
[ ! -x "$2" ] || exit 0
git cat-file -e "$1^{commit}" || { echo "this clone lacks the commit $1: run git fetch --unshallow" >&2; exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git archive "$1" | tar -x -C "$work"
# In the same target directory, the build would replace the program that other tests are running.
# Cargo compares the times of these files, and only this format keeps their fractions of a second.
tar -c --format=posix --exclude='*provision*' --exclude='suite-*' --exclude='fuzz_bounded-*' \
    target/{,"$CARGO_BUILD_TARGET"/}debug/{.fingerprint,build,deps} | tar -x -C "$work"
# Its dependencies must follow CARGO_PROFILE_DEV_OPT_LEVEL, as those that are compiled do. To optimise the release itself
# would take longer than its test.
sed -i '/^opt-level = 0$/d' "$work/Cargo.toml"
# Only the build of a test has the same features of the dependencies. An empty test is enough.
: >"$work/tests/suite.rs"
(cd "$work" && RUSTC_WORKSPACE_WRAPPER='' CARGO_INCREMENTAL=0 \
    cargo test --locked --no-run --test suite --config profile.dev.package.provision.opt-level=0)
mkdir -p "$(dirname "$2")"
strip -o "$2.partial" "$work/target/$CARGO_BUILD_TARGET/debug/provision"
mv "$2.partial" "$2"
