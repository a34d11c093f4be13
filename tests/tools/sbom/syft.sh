#!/usr/bin/env bash
# syft.sh ARGUMENT...: runs syft, which reads bills and OCI layouts with the same code as the scanner grype.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
# shellcheck source=tests/tools/sbom/venv.sh
. "$here/venv.sh"
SYFT_CHECK_FOR_APP_UPDATE=false exec "$VENV/bin/syft" --quiet "$@"
