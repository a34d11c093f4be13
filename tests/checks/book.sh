#!/usr/bin/env bash
# Builds the manual with the real mdBook, and fails at its warnings too.
set -euo pipefail
cd "$(dirname "$0")/../.."
mdbook=$(tests/tools/tool.sh mdbook 0.5.2)
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
"$mdbook" build docs -d "$out/book" 2>&1 | tee "$out/log"
if grep -qE 'WARN|ERROR' "$out/log"; then exit 1; fi
echo "manual: $(find "$out/book" -name '*.html' | wc -l) pages"
