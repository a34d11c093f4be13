#!/usr/bin/env bash
# tests/faults/table.sh [--write]   prints the faults that the tests of the last run tried, and how often the operation
#                                   survived. With --write, also writes the table into docs/src/faults.md, with the date.
set -euo pipefail
cd "$(dirname "$0")/../.."
page=docs/src/faults.md
rows=${CARGO_TARGET_DIR:-target}/faults
files=("$rows"/*.tsv)
[ -e "${files[0]}" ] || { echo "no test has recorded a fault in $rows: run \`cargo test\` first" >&2; exit 1; }

# Several tests may try the same fault at other calls. Of the shares, the largest counts.
table() {
    cat "${files[@]}" | awk -F '\t' -v OFS='\t' '
        { key = $1 OFS $2 }
        $2 ~ /^share of steps/ { if (!(key in tried) || $4 / $3 > survived[key] / tried[key]) { tried[key] = $3; survived[key] = $4 }; next }
        { tried[key] += $3; survived[key] += $4 }
        END { for (key in tried) if (tried[key] > 0) print key, tried[key], survived[key] }' | sort |
        awk -F '\t' '
            BEGIN { print "| Operation | Fault | Tried | Survived |\n|---|---|---|---|" }
            $2 ~ /^share of steps/ { shares = shares "| " $1 " | " $3 " | " $4 " |\n"; next }
            { print "| " $1 " | " $2 " | " $3 " | " $4 " |"; all += $3; succeeded += $4 }
            END {
                print "| all | | " all " | " succeeded " |"
                if (shares != "") printf "\n| Operation | Steps of its plan | Steps at which provision was killed |\n|---|---|---|\n%s", shares
            }'
}

table
if [ "${1:-}" = --write ]; then
    new=$(mktemp)
    trap 'rm -f "$new"' EXIT
    sed '/^<!-- written by tests\/faults\/table.sh -->$/q' "$page" >"$new"
    { printf '\nThe run of %s' "$(date -u +%F)"
      if [ -n "${PROVISION_TEST_CALLS:-}" ]; then printf ', at one of %s calls' "${PROVISION_TEST_CALLS%%:*}"; fi
      printf ':\n\n'; table; } >>"$new"
    cat "$new" >"$page"
fi
