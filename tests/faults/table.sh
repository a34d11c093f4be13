#!/usr/bin/env bash
# Prints the faults that the tests of the last run tried, and how often the operation survived. It counts attempts: see
# the limits in docs/src/faults.md.
set -euo pipefail
cd "$(dirname "$0")/../.."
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
