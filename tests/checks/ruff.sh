#!/usr/bin/env bash
# Checks the Python code of the tests with ruff, which it keeps in ~/.cache/provision/tools. Needs pip.
set -euo pipefail
cd "$(dirname "$0")/../.."
version=0.17.8
kept=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tools/ruff-$version
[ -x "$kept/bin/ruff" ] || python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore --upgrade --target "$kept" ruff==$version
"$kept/bin/ruff" check --no-cache --isolated --target-version py315 --line-length 140 --select E,F,W,B,UP tests/lab/catalog tests/bench/*.py tests/compare
