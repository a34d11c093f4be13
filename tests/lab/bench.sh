#!/usr/bin/env bash
# The same cluster of 3 control planes and 2 workers with `provision`, with the baseline scripts floor.sh and
# floor_upgrade.sh, and with peers: its installation, a run without changes, and an upgrade under load without the soak of
# gates. Each gets new hosts with the same binaries. Prints profiles and one table of ratios, and checks nothing.
# Usage: bench.sh [PEER...]     A peer is a script with the arguments of peers/kubemarine.sh.
# BENCH_UPGRADE: "no" omits the upgrades
# BENCH_BASELINE: "no" omits the baseline
# BENCH_BEFORE: another build of provision, whose plan without changes is measured on the same cluster
set -euo pipefail
cd "$(dirname "$0")/../.."
name=bench
. tests/lab/bench_common.sh
upgrades() { [ "${BENCH_UPGRADE:-}" != no ]; }
also=()
! upgrades || also=(--also "$newest")
whole() { "$@" | awk '{ print "  " $0 >"/dev/stderr" } $1 == "whole" { print $2 }'; }
record() { echo "$1 $2 $3" >>"$work/figures"; } # TOOL OPERATION SECONDS
# The processor time of all commands that have ended over SSH, in hundredths of a second. The kernel adds it to that of sshd.
ticks() { for h in cp1 cp2 w1; do podman --runtime runc exec "provision-$name-$h" sh -c 'cat "/proc/$(systemctl show -p MainPID --value ssh)/stat"' | awk '{ printf "%d ", $16 + $17 }'; done; }
plans() { # PROGRAM: prints the median seconds of five plans without changes
    local before
    quietly "$1" plan -i "$lab/inventory.toml" -b "$lab/bundle"
    sleep 1 && before=$(ticks)
    for _ in 1 2 3 4 5; do seconds "$1" plan -i "$lab/inventory.toml" -b "$lab/bundle"; done | sort -g | sed -n 3p
    sleep 1 && echo "$before $(ticks)" | awk '{ printf "  processor seconds of a plan: cp1 %.2f, cp2 %.2f, w1 %.2f\n", ($4 - $1) / 500, ($5 - $2) / 500, ($6 - $3) / 500 }' >&2
}

echo "== provision; load average $(cut -d' ' -f1 /proc/loadavg)"
up "${also[@]}"
"$provision" plan -i "$lab/inventory.toml" -b "$lab/bundle" --out "$work/plan.json" >/dev/null 2>&1
took=$(applied "$lab") && record provision install "$took" && profile
# A plan does not contain the files of the components, so the baseline gets those of this cluster, in the order of the plan.
jq -r '.steps[] | select(.host == "cp1" and .action.do == "write-secret-file") | "base64 -w0 \(.action.path); echo"' "$work/plan.json" | on cp1 >"$work/files"
sleep 20
took=$(plans "$provision") && record provision again "$took"
[ -z "${BENCH_BEFORE:-}" ] || { took=$(plans "$BENCH_BEFORE") && record before again "$took"; }
if upgrades; then
    printf '\n[upgrade]\nsoak_s = 0\n' >>"$lab/$newest/inventory.toml"
    load
    took=$(applied "$lab/$newest") && record provision upgrade "$took" && profile
    unload
fi

if [ "${BENCH_BASELINE:-}" != no ]; then
    echo "== baseline"
    up "${also[@]}"
    quietly "$provision" plan -i "$lab/inventory.toml" -b "$lab/bundle" --out "$work/baseline.json"
    took=$(whole tests/lab/floor.sh "$lab" "$work/baseline.json" "$work/files") && record baseline install "$took"
    if upgrades; then
        load
        took=$(whole tests/lab/floor_upgrade.sh "$lab" "$newest") && record baseline upgrade "$took"
        unload
    fi
fi

for peer; do
    tool=$(basename "$peer" .sh)
    echo "== $tool"
    up "${also[@]}"
    if quietly "$peer" "$lab" prepare && took=$(whole "$peer" "$lab" install); then
        record "$tool" install "$took"
        took=$(whole "$peer" "$lab" again) && record "$tool" again "$took"
        # Without the load: a peer has another endpoint and other rules for pods. That saves it the drains.
        upgrades && took=$(whole "$peer" "$lab" upgrade "$newest") && record "$tool" upgrade "$took"
    fi
    "$peer" "$lab" clean
done

echo "== seconds, and the time of provision divided by that of the other; - was not measured or failed"
awk '!($1 in seen) { seen[$1]; tools[++n] = $1 } { took[$1, $2] = $3 }
    END { split("install again upgrade", what); printf "%-12s %18s %18s %18s\n", "", "installation", "without changes", "upgrade"
        for (i = 1; i <= n; i++) {
            printf "%-12s", tools[i]
            for (j = 1; j <= 3; j++) {
                own = took["provision", what[j]] + 0; other = took[tools[i], what[j]] + 0
                printf " %18s", !other ? "-" : i == 1 || !own ? sprintf("%.1f", other) : sprintf("%.1f  %.3f", other, own / other)
            }
            print ""
        } }' "$work/figures"
