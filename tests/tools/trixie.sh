#!/usr/bin/env bash
# tests/tools/trixie.sh DIR PACKAGE...
#
# Unpacks packages of Debian 13 into DIR, unless it exists. They are not installed.
set -euo pipefail
dir=$1
shift
mkdir -p "${dir%/*}"
exec 9>"$dir.lock"
flock 9
[ ! -e "$dir" ] || exit 0
work=$(mktemp -d "$dir.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial cache/archives/partial
# shellcheck disable=SC2016 # apt-get expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Identifier: Packages' | grep '/debian/$' | sed -n 1p) ||
    { echo "trixie.sh: apt has no address of Debian's packages" >&2; exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
apt=(apt-get -qq -o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work/cache" -o APT::Sandbox::User=root)
"${apt[@]}" update
"${apt[@]}" download "$@"
for package in *.deb; do dpkg-deb -x "$package" root; done
mv root "$dir"
