#!/usr/bin/env bash
# Builds provision from a commit of this repository, unless FILE exists. It reuses the dependencies that tests/run
# has compiled.
# Usage: released.sh COMMIT FILE
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/runner/dependencies.sh
[ ! -x "$2" ] || exit 0
git cat-file -e "$1^{commit}" || { echo "this clone lacks the commit $1: run git fetch --unshallow" >&2; exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git archive "$1" | tar -x -C "$work"
mkdir "$work/target"
# In the same target directory, the build would replace the program that other tests are running.
pack_dependencies | tar -x -C "$work/target"
# The dependencies must have the profile and the features of those that are compiled.
awk '/^\[/ { is_profile = /^\[profile\.dev/ } is_profile' Cargo.toml >"$work/profile.toml"
(cd "$work" && RUSTC_WORKSPACE_WRAPPER='' CARGO_INCREMENTAL=0 CARGO_TARGET_DIR=target PROVISION_COMMIT=${1:0:8} \
    cargo rustc --locked --config profile.toml --features tokio/test-util --bin provision -- -C target-feature=+crt-static)
mkdir -p "$(dirname "$2")"
strip -o "$2.partial" "$work/target/debug/provision"
mv "$2.partial" "$2"
