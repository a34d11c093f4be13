#!/usr/bin/env bash
# The installation of 1 control plane and many workers, twice: over an unlimited link, and with the operator's link limited
# to 100 Mbit/s while a worker that serves blobs is killed. Prints seconds, the operator's bytes and ratios, and checks
# nothing. 20 workers need about 20 GB of disk.
# Usage: fleet.sh [WORKERS]
set -euo pipefail
cd "$(dirname "$0")/../.."
name=bench-fleet workers=${1:-20}
. tests/bench/common.sh

# Kills the first worker whose relay has sent a program to another host.
kill_a_server() {
    local journal victim=''
    until [ -n "$victim" ]; do
        sleep 1
        for journal in "$PROVISION_STATE/journal/$name"/*.jsonl; do
            [ ! -e "$journal" ] || victim=$(sed -n 's/.*"relay-fetch [0-9a-f]* \(w[0-9]*\)".*/\1/p' "$journal" | sed -n 5p)
        done
    done
    podman --runtime runc kill "provision-$name-$victim" >/dev/null
    echo "  killed $victim" >&2
}
install_() { # RATE: prints seconds and the operator's bytes
    local bridge before took killer=''
    up --control-planes 1 --workers "$workers"
    bridge=$(podman network inspect "provision-$name" --format '{{.NetworkInterface}}')
    if [ -n "$1" ]; then
        # The bridge sends only the packets of the operator.
        tc qdisc add dev "$bridge" root tbf rate "$1" burst 256kb latency 50ms
        kill_a_server >&2 & killer=$!
    fi
    before=$(cat "/sys/class/net/$bridge/statistics/tx_bytes")
    took=$(applied "$lab" --skip-unreachable) || took=''
    [ -z "$killer" ] || ! kill "$killer" 2>/dev/null || echo "  no worker was killed" >&2
    [ -n "$took" ] || return 1
    echo "$took $(($(cat "/sys/class/net/$bridge/statistics/tx_bytes") - before)) $(du -sb "$lab/bundle" | cut -f1)"
    { profile && echo "  Ready nodes: $(kubectl_ get nodes | grep -c ' Ready')"; } >&2
}
install_ '' >"$work/figures"
install_ 100mbit >>"$work/figures"
awk '{ took[NR] = $1; bundle = $3; printf "%-12s %6.1f s, the operator sent %d MB: %.2f times the bundle of %d MB\n", NR == 1 ? "unlimited" : "100 Mbit/s", $1, $2 / 1e6, $2 / $3, $3 / 1e6 }
    END { transfer = bundle / 12.5e6; printf "limited / (unlimited + one transfer of %.1f s): %.2f\n", transfer, took[2] / (took[1] + transfer) }' "$work/figures"
