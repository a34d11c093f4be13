#!/usr/bin/env bash
# tests/tools/promtool.sh
#
# Prints the path of promtool. It comes from Debian's package prometheus, which is unpacked in ~/.cache/provision/tools and not
# installed, because the package starts a server.
set -euo pipefail
kept=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tools/promtool
if [ ! -x "$kept" ]; then
    mkdir -p "${kept%/*}"
    work=$(mktemp -d "${kept%/*}/.promtool.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    { apt-get -qq download prometheus || { apt-get -qq update && apt-get -qq download prometheus; }; } >&2
    dpkg -x prometheus_*.deb .
    mv usr/bin/promtool "$kept"
fi
echo "$kept"
