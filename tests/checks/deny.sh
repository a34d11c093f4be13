#!/usr/bin/env bash
# Checks licences, bans and sources of all dependencies with the real cargo-deny. tests/checks/advisories.sh checks advisories.
set -euo pipefail
cd "$(dirname "$0")/../.."
deny=$(tests/tools/tool.sh cargo-deny 0.19.0)
"$deny" --locked check --hide-inclusion-graph bans licenses sources
