#!/usr/bin/env bash
# Kubernetes' own conformance tests on a hardened cluster of the lab, as the manual's page about them describes.
# Usage: conformance.sh DIR [OPTION of ginkgo...]
# DIR has e2e.test and ginkgo of the newest minor version in PROVISION_LAB_DIST, and `images`, an OCI layout with the
# images of the tests. The reports go to lab-evidence/conformance.
# PROVISION_LAB_PROGRAM: the program to test; by default, the release binary is built
set -euo pipefail
dir=$(realpath "${1:?usage: conformance.sh DIR [OPTION...]}")
shift
cd "$(dirname "$0")/../.."
provision=${PROVISION_LAB_PROGRAM:-}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
source=$(find "${PROVISION_LAB_DIST:?needs release binaries}" -mindepth 1 -maxdepth 1 -name 'v*' | sort -V | tail -n 1)
work=$(mktemp -d) reports=$PWD/lab-evidence/conformance
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
trap '"$provision" lab down --name conformance; rm -rf "$work"' EXIT
grep -o '"org.opencontainers.image.ref.name": *"[^"]*' "$dir/images/index.json" | cut -d'"' -f4 >"$work/images.txt"
printf '[images]\nfiles = ["%s"]\n' "$work/images.txt" >"$work/with.toml"
# A test of image volumes always pulls its image.
printf '[registry]\nmode = "builtin"\nhosts = ["w1"]\n' >>"$work/with.toml"
"$provision" lab up --name conformance --source "dir:$source" --control-planes 1 --workers 2 --with "$work/with.toml" --images "$dir/images"
lab=$work/conformance
run() { # NAME FILTER [OPTION...]
    "$dir/ginkgo" --no-color --silence-skips --timeout 4h --label-filter "$2" "${@:3}" "$dir/e2e.test" -- \
        --kubeconfig "$lab/kubeconfig" --kubectl-path "$lab/kubectl" --report-dir "$reports/$1" --disable-log-dump
}
code=0
run parallel 'Conformance && !Serial' --procs 8 "$@" || code=1
run serial 'Conformance && Serial' "$@" || code=1
exit $code
