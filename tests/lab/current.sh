#!/usr/bin/env bash
# tests/lab/current.sh DIR
#
# Fills DIR with release binaries of two current minor versions of Kubernetes and with CoreDNS, for PROVISION_LAB_DIST.
# It runs the script of `lab up --source conda-forge` with fixed versions, so that a new release changes no test.
set -euo pipefail
exec sh "$(dirname "$0")/../../src/lab/conda.sh" "$1" 1.33.4 1.34.3
