#!/usr/bin/env bash
# The same cluster of 3 control planes and 2 workers with `provision`, with the baseline scripts floor.sh and
# floor_upgrade.sh, and with peers: its installation, a run without changes, and an upgrade under load without the soak of
# gates, whose images are sent before its window. Each installation gets new hosts with the same binaries, and the tools take turns. Prints profiles and one table
# of ratios, and checks nothing.
# Usage: cluster.sh [PEER...]     A peer is a script with the arguments of peers/kubemarine.sh.
# BENCH_RUNS: the number of installations and upgrades with each tool, of which the table has the median; by default 3
# BENCH_UPGRADE: "no" omits the upgrades, and "all" adds those of the peers
# BENCH_BASELINE: "no" omits the baseline
# BENCH_DELAY_MS: the round trip to the hosts in one more installation; by default 50, and 0 omits it
# BENCH_BEFORE: another build of provision, whose plan without changes is measured on the same cluster; by default the
#               last release, if `tests/run --long cluster_of_a_release` has built it
set -euo pipefail
cd "$(dirname "$0")/../.."
name=bench
. tests/bench/common.sh
runs=${BENCH_RUNS:-3} delay_ms=${BENCH_DELAY_MS:-50}
released=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tests/provision-$(sed -n 's/^release=//p' tests/runner/cluster.sh)
[ ! -x "$released" ] || : "${BENCH_BEFORE:=$released}"

is_last() { [ "$run" = "$runs" ]; }
upgrades() { [ "${BENCH_UPGRADE:-}" != no ]; }
new_hosts() { # TOOL
    echo "== $1, run $run; load average $(cut -d' ' -f1 /proc/loadavg)"
    if upgrades; then up --also "$newest"; else up; fi
}
whole() { "$@" | awk '{ print "  " $0 >"/dev/stderr" } $1 == "whole" { print $2 }'; }
record() { # TOOL SECONDS OPERATION...
    local operation
    for operation in "${@:3}"; do echo "$1 $operation $2"; done >>"$work/figures"
}
plans() { # TOOL PROGRAM: records a plan without changes, and its processor time on three hosts
    local host took
    local -A before
    for host in cp1 cp2 w1; do before[$host]=$(ticks $host); done
    took=$(seconds "$2" plan -i "$lab/inventory.toml" -b "$lab/bundle") && record "$1" "$took" again
    sleep 0.5
    for host in cp1 cp2 w1; do record "$1" "$(($(ticks $host) - before[$host]))e-2" "plan-$host"; done
}
# The processor seconds of all processes of a host since its boot, with cgroup v1 or v2.
used() { # HOST
    podman --runtime runc exec "provision-$name-$1" sh -c 'cd /sys/fs/cgroup; cat cpuacct/cpuacct.usage 2>/dev/null || grep usage_usec cpu.stat' |
        awk '{ print NF == 1 ? $1 / 1e9 : $2 / 1e6 }'
}
installs() { # TOOL COMMAND...: runs an installation, and records its processor time on three hosts
    local host
    local -A before
    for host in cp1 cp2 w1; do before[$host]=$(used $host); done
    "${@:2}" || return
    for host in cp1 cp2 w1; do record "$1" "$(jq -n "$(used $host) - ${before[$host]}")" "install-$host"; done
}
end_load() { # TOOL: records the failed requests and the downtime
    local application failed all down
    unload
    for application in "${!ports[@]}"; do
        read -r failed all down < <(outage "$application")
        record "$1" "$failed" "failed-$application" && record "$1" "$all" "all-$application" && record "$1" "$down" "down-$application"
    done
}
# The seconds that the last `applied` ran after it had seen all nodes Ready.
after_ready() {
    cat "$PROVISION_STATE/journal/$name"/*.jsonl | jq -s 'def seconds: (.at[:19] + "Z" | fromdate) + (.at[19:-1] | "0" + . | tonumber);
        (map(select(.event == "ended")) | last | seconds) -
        (map(select(.event == "step-ended" and (.step | test("^verify/[^/]*/ready-")))) | last | seconds)'
}

with_provision() {
    local took prepared
    new_hosts provision
    "$provision" plan -i "$lab/inventory.toml" -b "$lab/bundle" --out "$work/plan.json" >/dev/null 2>&1
    took=$(installs provision applied "$lab")
    record provision "$took" install
    record provision "$(awk -v all="$took" -v rest="$(after_ready)" 'BEGIN { print all - rest }')" ready
    profile
    # A plan does not contain the files of the components, so the baseline gets those of this cluster, in the order of the plan.
    jq -r '.steps[] | select(.host == "cp1" and .action.do == "write-secret-file") | "base64 -w0 \(.action.path); echo"' "$work/plan.json" | on cp1 >"$work/files"
    sleep 20
    if is_last; then
        quietly "$provision" plan -i "$lab/inventory.toml" -b "$lab/bundle"
        for _ in 1 2 3 4 5; do
            plans provision "$provision"
            [ -z "${BENCH_BEFORE:-}" ] || plans before "$BENCH_BEFORE"
        done
    fi
    upgrades || return 0
    [ ! -e "$work/journals" ] || cp -a "$work/journals/." "$PROVISION_STATE/journal"
    printf '\n[upgrade]\nsoak_s = 0\n' >>"$lab/$newest/inventory.toml"
    load
    prepared=$(applied "$lab/$newest" --prepare)
    quietly "$provision" plan -i "$lab/$newest/inventory.toml" -b "$lab/$newest/bundle" --out "$work/upgrade.json"
    took=$(applied "$lab/$newest") && record provision "$took" window && profile
    record provision "$(jq -n "$prepared + $took")" upgrade
    jq -r --argjson took "$took" '.estimate | "  \($took) s in the window; estimated \(.total.least_s) to \(.total.most_s) s, " +
        "for \(.from_journals) of \(.steps) steps from journals"' "$work/upgrade.json"
    # The next run has new hosts, and the journals of this upgrade.
    rm -rf "$work/journals" && cp -a "$PROVISION_STATE/journal" "$work/journals"
    end_load provision
}

floor() { # [WRAPPER...]
    quietly "$provision" plan -i "$lab/inventory.toml" -b "$lab/bundle" --out "$work/baseline.json"
    "$@" whole tests/bench/floor.sh "$lab" "$work/baseline.json" "$work/files"
}
with_baseline() {
    local took
    new_hosts baseline
    took=$(floor installs baseline) && record baseline "$took" install ready
    upgrades || return 0
    load
    tests/bench/floor_upgrade.sh "$lab" "$newest" >"$work/stages"
    sed 's/^/  /' "$work/stages"
    record baseline "$(awk '$1 == "whole" { print $2 }' "$work/stages")" upgrade
    record baseline "$(awk '$1 == "whole" { print $2 - before } $1 == "send" || $1 == "images" { before += $2 }' "$work/stages")" window
    end_load baseline
}

with_peer() { # SCRIPT
    local tool took
    tool=$(basename "$1" .sh)
    new_hosts "$tool"
    if quietly "$1" "$lab" prepare && took=$(installs "$tool" whole "$1" "$lab" install); then
        record "$tool" "$took" install ready
        is_last && took=$(whole "$1" "$lab" again) && record "$tool" "$took" again
        # Without the load: a peer has another endpoint and other rules for pods. That saves it the drains.
        upgrades && [ "${BENCH_UPGRADE:-}" = all ] && took=$(whole "$1" "$lab" upgrade "$newest") && record "$tool" "$took" upgrade
    fi
    "$1" "$lab" clean
}

# New hosts, whose SSH servers are behind the relay of delay.rs: for provision in the inventory, for the baseline in a
# configuration of ssh.
distant_hosts() { # TOOL
    local address port targets
    echo "== $1, with $delay_ms ms to the hosts"
    up
    mapfile -t targets < <(sed -n 's/^address = "\(.*\)"/\1:22/p' "$lab/inventory.toml")
    : >"$work/ports"
    "$work/delay" "$delay_ms" "${targets[@]}" >>"$work/ports" &
    reader=$!
    until [ "$(wc -l <"$work/ports")" = ${#targets[@]} ]; do kill -0 "$reader"; sleep 0.1; done
    while read -r address port; do
        sed -i "/^address = \"$address\"/a ssh_address = \"127.0.0.1\"\nport = $port" "$lab/inventory.toml"
        printf 'Host %s\nHostName 127.0.0.1\nPort %s\n' "$address" "$port"
    done <"$work/ports" >"$lab/ssh_config"
}
with_delay() {
    local took
    rustc --edition 2024 -O -o "$work/delay" tests/suite/lab/delay.rs
    distant_hosts provision
    took=$(applied "$lab") && record provision "$took" distant && profile
    [ "${BENCH_BASELINE:-}" != no ] || return 0
    distant_hosts baseline
    took=$(FLOOR_SSH_CONFIG=$lab/ssh_config floor) && record baseline "$took" distant
}

table() {
    echo "== seconds, and the time of provision divided by that of the other; - was not measured or failed"
    sort -s -k3,3g "$work/figures" | awk -v delay="$delay_ms" -v tools="provision $(cut -d' ' -f1 "$work/figures" | grep -vx provision | sort -u | xargs)" '
        NF == 3 { took[$1, $2, ++count[$1, $2]] = $3 }
        function median(tool, what,  n) { n = count[tool, what]; return (took[tool, what, int((n + 1) / 2)] + took[tool, what, int(n / 2) + 1]) / 2 }
        function row(title, what,  i, own, other) {
            printf "%-44s", title
            for (i = 1; i <= n; i++) {
                own = median("provision", what); other = median(tool[i], what)
                printf " %15s", !count[tool[i], what] ? "-" : sprintf(other < 10 ? "%.2f" : "%.1f", other) (i > 1 && own && other ? sprintf("  %.2f", own / other) : "")
            }
            print ""
        }
        function requests(title, application) {
            row("requests to " title, "all-" application); row("  failed", "failed-" application); row("  seconds of downtime", "down-" application)
        }
        END { n = split(tools, tool); printf "%-44s", ""; for (i = 1; i <= n; i++) printf " %15s", tool[i]; print ""
            row("installation, with verify", "install"); row("installation, until all nodes are Ready", "ready")
            row("installation, with " delay " ms to the hosts", "distant"); row("run without changes", "again")
            row("processor time of installation: first plane", "install-cp1")
            row("processor time of installation: other plane", "install-cp2"); row("processor time of installation: worker", "install-w1")
            row("minor upgrade under load", "upgrade"); row("that upgrade inside its window", "window")
            requests("one replica", "single"); requests("two replicas", "pair"); requests("two replicas and a budget", "web")
            row("processor time of plan: first control plane", "plan-cp1")
            row("processor time of plan: other control plane", "plan-cp2"); row("processor time of plan: worker", "plan-w1") }'
    awk '$2 ~ /^(install|window)$/ { all[$2 " of " $1] = all[$2 " of " $1] sprintf(" %.1f", $3) } END { for (what in all) print "each " what ":" all[what] }' "$work/figures"
}

for ((run = 1; run <= runs; run++)); do
    with_provision
    [ "${BENCH_BASELINE:-}" = no ] || with_baseline
    for peer; do with_peer "$peer"; done
done
[ "$delay_ms" = 0 ] || with_delay || true
table
