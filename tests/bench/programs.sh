#!/usr/bin/env bash
# Compares two builds of provision in one run: each installs three control planes and two workers in a lab of its own,
# and plans and applies again without changes. Prints seconds and ratios, and checks nothing.
# Usage: programs.sh BEFORE AFTER [ARGUMENTS OF `lab up` FOR AFTER]
set -euo pipefail
before=$1 after=$2
shift 2
work=$(mktemp -d)
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
provision=$before
trap '"$provision" lab down --name programs >/dev/null 2>&1; rm -rf "$work"' EXIT
quietly() { "$provision" "$@" >"$work/log" 2>&1 || { tail -n 20 "$work/log" >&2; exit 1; }; }
median() { # RUNS COMMAND...: prints milliseconds
    local begun
    for _ in $(seq "$1"); do
        begun=$(date +%s%3N)
        quietly "${@:2}" -i "$work/programs/inventory.toml" -b "$work/programs/bundle"
        echo $(($(date +%s%3N) - begun))
    done | sort -n | sed -n "$((($1 + 1) / 2))p"
}
measure() { # ARGUMENTS OF `lab up`
    quietly lab up --name programs --no-apply "$@"
    median 3 plan
    median 1 apply -y
    sed -n '/^phase /,$p' "$work/log" >&2
    median 3 plan
    median 3 apply -y
    quietly lab down --name programs
    rm -rf "$PROVISION_STATE"
}
measure >"$work/before"
provision=$after
measure "$@" >"$work/after"
printf '%-24s %8s %8s %6s\n' '' before after ratio
printf '%s\n' 'plan of a new cluster' installation 'plan without changes' 'apply without changes' |
    paste - "$work/before" "$work/after" | awk -F '\t' '{ printf "%-24s %8.1f %8.1f %6.2f\n", $1, $2 / 1000, $3 / 1000, $3 / $2 }'
