#!/usr/bin/env bash
# Prints the faults that had an effect in the tests of the last run, and how often the operation survived: by operation,
# and by fault. It fails when a fault was not survived. docs/faults.md has the method.
set -euo pipefail
cd "$(dirname "$0")/../.."
rows=${CARGO_TARGET_DIR:-target}/faults
files=("$rows"/*.tsv)
[ -e "${files[0]}" ] || { echo "no test has recorded a fault in $rows: run \`cargo test\` first" >&2; exit 1; }

table() { # HEADING KEY: the sums by KEY, which is an expression of awk
    printf '| %s | Injected | Survived |\n|---|---|---|\n' "$1"
    awk -F '\t' '{ key = '"$2"'; tried[key] += $3; survived[key] += $4 }
        END { for (key in tried) if (tried[key] > 0) print "| " key " | " tried[key] " | " survived[key] " |" }' "${files[@]}" | sort
}

# shellcheck disable=SC2016 # the fields are those of awk
{
    table 'Operation and fault' '$1 ": " $2'
    echo
    table Fault '$2'
}

awk -F '\t' '$3 != $4 { print $1 ": " $2 ": " $4 " of " $3 " were survived (" FILENAME ")"; differs = 1 }
    END { exit differs }' "${files[@]}" >&2
