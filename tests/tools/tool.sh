#!/usr/bin/env bash
# tests/tools/tool.sh NAME VERSION [PACKAGE]
#
# Prints the path of a program of conda-forge. It is kept in ~/.cache/provision/tools.
set -euo pipefail
name=$1 version=$2 package=${3:-$1}
kept=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tools/$name-$version
if [ ! -x "$kept/bin/$name" ]; then
    command -v micromamba >/dev/null || { echo "$name needs micromamba in PATH" >&2; exit 1; }
    rm -rf "$kept"
    MAMBA_ROOT_PREFIX=$kept.mamba micromamba create -y -q -p "$kept" --override-channels -c conda-forge "$package=$version" >&2
fi
echo "$kept/bin/$name"
