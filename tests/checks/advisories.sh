#!/usr/bin/env bash
# tests/checks/advisories.sh DATABASE
#
# Checks all dependencies for security advisories with the real cargo-deny. DATABASE is a clone of
# https://github.com/RustSec/advisory-db. It is not a package, so tests/run does not run this check.
set -euo pipefail
[ $# = 1 ] && [ -d "$1" ] || { echo "usage: tests/checks/advisories.sh DATABASE, a clone of https://github.com/RustSec/advisory-db" >&2; exit 64; }
database=$(realpath "$1")
cd "$(dirname "$0")/../.."
deny=$(tests/tools/tool.sh cargo-deny 0.19.0)
# cargo-deny looks for a database of this address under this name, and for the time of its last fetch.
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
git clone --quiet --shared "$database" "$copy/advisory-db-3157b0e258782691"
compgen -G "$copy/advisory-db-3157b0e258782691/crates/*/RUSTSEC-*.md" >/dev/null || { echo "$1 has no advisories" >&2; exit 1; }
touch "$copy/advisory-db-3157b0e258782691/.git/FETCH_HEAD"
{
    sed 's/^\[advisories\]$/&\ndb-urls = ["https:\/\/github.com\/RustSec\/advisory-db"]\nmaximum-db-staleness = "P3650D"/' deny.toml |
        sed "s|^db-urls|db-path = \"$copy\"\n&|"
} >"$copy/deny.toml"
echo "advisories: of $(git -C "$copy/advisory-db-3157b0e258782691" log -1 --format=%cs)"
"$deny" --locked --offline check --config "$copy/deny.toml" --hide-inclusion-graph advisories
