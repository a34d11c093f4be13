#!/usr/bin/env bash
# Puts the last commit of the current directory into DIR, which keeps nothing else but its directory `target`. Unchanged
# files keep their paths and times there, so Cargo compiles only what has changed since the last run.
# Usage: checkout.sh DIR
set -euo pipefail
dir=${1:?usage: checkout.sh DIR} source=$PWD
[ -z "$(git status --porcelain --untracked-files=no)" ] || echo "Warning: changes that are not committed are not tested" >&2
if [ ! -e "$dir/.git/provision-ci" ]; then
    [ ! -e "$dir" ] || [ -z "$(ls -A "$dir")" ] || { echo "$dir has other files; nothing was changed" >&2; exit 1; }
    git init --quiet "$dir"
    touch "$dir/.git/provision-ci"
fi
cd "$dir"
git fetch --quiet --update-shallow "$source" HEAD
git checkout --quiet --force --detach FETCH_HEAD
git clean --quiet -ffdx --exclude=/target
