# shellcheck shell=bash disable=SC2034,SC2154 # the scripts set and use these variables
# What the scripts of the peers share. `lab` is the directory of the lab, and `work` is that of the peer in it.
provision=${PROVISION_LAB_PROGRAM:-$here/../../../target/release/provision}

fail() { echo "$*" >&2; exit 1; }
ssh_() { ssh -q -i "$lab/id_ed25519" -o UserKnownHostsFile="$lab/known_hosts" -o LogLevel=ERROR "admin@$1" "${@:2}"; }
addresses() { awk -F'"' '/^\[\[hosts/ {h=1} h && /^address/ {print $2}' "$lab/inventory.toml"; }
first() { awk -F'"' '/^address/ {a=$2} /^role = "control-plane"/ {print a; exit}' "$lab/inventory.toml"; }
kubectl_() { ssh_ "$(first)" sudo kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s "$@"; }
version_of() { sed -n '/^\[cluster\]/,/^$/s/^version = "\(.*\)"/\1/p' "$1/inventory.toml"; }
part() { echo "$1/bundle/blobs/sha256/$(jq -r --arg n "$2" '.artifacts[] | select(.name == $n) | .digest[7:]' "$1/bundle/bundle.json")"; } # DIR NAME

clean() {
    local pid started
    [ -f "$work/servers" ] || return 0
    # The start time shows whether another process has the id by now.
    while read -r pid started; do
        [ "$(cut -d' ' -f22 "/proc/$pid/stat" 2>/dev/null)" != "$started" ] || kill "$pid"
    done <"$work/servers"
    rm "$work/servers"
}

serve() { # NAME COMMAND...: starts a server on a free port of the bridge, and prints its URL
    local log=$work/$1.log pid port
    setsid "${@:2}" >"$log" 2>&1 </dev/null &
    pid=$!
    echo "$pid $(cut -d' ' -f22 "/proc/$pid/stat")" >>"$work/servers"
    for _ in $(seq 600); do
        port=$(ss -Hltnp src "$bridge" | awk -v p="pid=$pid," 'index($0, p) {sub(/.*:/, "", $4); print $4}')
        [ -z "$port" ] || { echo "http://$bridge:$port"; return; }
        kill -0 "$pid" 2>/dev/null || break
        sleep 0.1
    done
    fail "failed to start the server $1: $(tail -n 5 "$log")"
}

find_bridge() {
    bridge=$(ip -j route get "$(first)" | jq -r '.[0] | select(.gateway == null) | .prefsrc')
    [ -n "$bridge" ] || fail "failed to find the bridge of the lab: $(first) is not on a network of this machine"
}

# What a site has before the installation: routes, and here also the configuration of the bridge plugin.
# Host number N has the pods 10.244.N.0/24.
network() { # ADDRESS
    local n=0 a subnet
    { echo 'set -e'
      echo 'sysctl -q net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1'
      # On workers, a peer gives kubeadm no address, and kubeadm then needs a default route. The rules keep packets off
      # that route, so the host stays offline and a request to the internet fails without a timeout.
      echo 'ip rule | grep -q unreachable || { ip rule add pref 100 lookup main suppress_prefixlength 0; ip rule add pref 101 unreachable; }'
      echo "ip route replace default via $bridge"
      echo "ip route replace 10.96.0.0/16 dev eth0 src $1"
      for a in $(addresses); do
          if [ "$a" = "$1" ]; then subnet=10.244.$n.0/24; else echo "ip route replace 10.244.$n.0/24 via $a"; fi
          n=$((n + 1))
      done
      echo "mkdir -p /etc/cni/net.d; echo '$(jq -nc --arg s "$subnet" '{cniVersion: "0.4.0", name: "lab", plugins: [
          {type: "bridge", bridge: "cni0", isGateway: true, hairpinMode: true, ipam: {type: "host-local", ranges: [[{subnet: $s}]], routes: [{dst: "0.0.0.0/0"}]}},
          {type: "portmap", capabilities: {portMappings: true}}]}')' >/etc/cni/net.d/10-lab.conflist"; } | ssh_ "$1" sudo sh
}

timed() { # VERSION ARGUMENT...: runs the function `peer`, and waits until all nodes are Ready at VERSION
    local log=$work/$command.log count begun deadline nodes took
    count=$(addresses | wc -l) begun=$(date +%s%N)
    (cd "$work" && peer "${@:2}") >"$log" 2>&1 </dev/null ||
        { tail -n 40 "$log" >&2; fail "failed to run ${work##*/} $2. Hint: read $log"; }
    deadline=$((SECONDS + 120))
    until nodes=$(kubectl_ get nodes --no-headers) && [ "$(awk -v v="v$1" '$2 == "Ready" && $5 == v' <<<"$nodes" | wc -l)" = "$count" ]; do
        [ $SECONDS -lt $deadline ] || fail "failed to find $count nodes Ready at $1:"$'\n'"$nodes"
        sleep 0.5
    done
    took=$((($(date +%s%N) - begun) / 1000000))
    # Not timed. A node is also Ready when its pod network does not work.
    kubectl_ -n kube-system rollout status deployment/coredns --request-timeout 0 --timeout 180s >/dev/null || fail "failed to start CoreDNS"
    printf '%-6s %.1f s\n' whole "${took}e-3"
}
