#!/usr/bin/env bash
# Installs the real chart of each component on a real, hardened control plane whose pods are simulated, and at last the
# platform of `init --profile production` as a whole. The manual's page about the lab says what that shows.
# Usage: catalog.sh DIR [COMPONENT...]
# DIR has the charts, as `helm pull --untar` writes them. The component `production` is that platform, and
# components that are joined by commas are installed together.
# PROVISION_LAB_WORK: a directory for the lab and the logs; the lab then stays for the next run.
# PROVISION_LAB_DIST: Kubernetes 1.34 or later. PROVISION_LAB_PROGRAM: the program; by default, the release binary.
set -euo pipefail
charts=$(realpath "${1:?usage: catalog.sh DIR [COMPONENT...]}")
shift
cd "$(dirname "$0")/../.."
provision=${PROVISION_LAB_PROGRAM:+$(realpath "$PROVISION_LAB_PROGRAM")}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
work=${PROVISION_LAB_WORK:-$(mktemp -d)}
[ -n "${PROVISION_LAB_WORK:-}" ] || trap '"$provision" lab down --name catalog >/dev/null 2>&1; rm -rf "$work"' EXIT
mkdir -p "$work"
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
if [ ! -e "$work/catalog/inventory.toml" ]; then
    newest=$(printf '%s\n' "${PROVISION_LAB_DIST:?needs release binaries}"/v* | sort -V | tail -n 1)
    "$provision" lab up --name catalog --source "dir:$newest" --control-planes 1 --workers 3 --with tests/lab/catalog/inventory.toml
fi
python3 -B -u tests/lab/catalog/main.py "$provision" "$(tests/tools/helm.sh)" "$work/catalog" "$charts" "$@"
