# Each argument is an effect (see effects.rs). Prints those that hold.
# One of several API servers may be down, so a connection gets five attempts.
connects() { for _ in 1 2 3 4 5; do "$@" 2>/dev/null && return; done; return 1; }
# shellcheck disable=SC2016 # bash expands it.
to_api() { address=$1; shift; "$@" timeout 2 bash -c ': <"/dev/tcp/$1/443"' bash "$address"; }
# Connects from the next pod that has a route. Succeeds on a node without such a pod.
from_pod() {
    pod='' nth=0 turn=$((${turn:-0} + 1))
    for candidate in /run/netns/cni-*; do
        nsenter --net="$candidate" ip -o address show scope global | grep -q . || continue
        pod=$candidate nth=$((nth + 1))
        [ $nth -lt $turn ] || break
    done
    [ -z "$pod" ] || to_api "$1" nsenter --net="$pod"
}
holds() {
    case $1 in
    reachable) ip route get "$2" >/dev/null 2>&1 ;;
    sysctl) [ "$(cat "/proc/sys/$2")" = 1 ] ;;
    masquerade)
        # Before the node has the setting, a step of the plan adds it.
        grep -qsxF "masquerade $2" /etc/provision/network.conf || return 0
        case $2 in *:*) tool=ip6tables ;; *) tool=iptables ;; esac
        $tool -w 5 -t nat -C POSTROUTING -j PROVISION-PODS && $tool -w 5 -t nat -C PROVISION-PODS -j MASQUERADE --random-fully
        ;;
    endpoint) timeout 5 getent ahosts "$2" | { read -r address _ && [ "$address" = 127.0.0.1 ]; } ;;
    service) connects to_api "$2" ;;
    pod) connects from_pod "$2" ;;
    plugin)
        [ -s /etc/cni/net.d/10-provision.conflist ] || return 1
        for program in bridge host-local loopback portmap; do [ -x /opt/cni/bin/$program ] || return 1; done
        ;;
    bridge) [ ! -e /sys/class/net/cni0 ] || [ -n "$(ip -o link show dev cni0 up)" ] ;;
    containerd) timeout 15 ctr -n k8s.io namespaces ls >/dev/null ;;
    writable) [ ! -e "$2" ] || [ -w "$2" ] ;;
    *) false ;;
    esac
}
for effect; do
    case $effect in
    route\ *) ;;
    *\ *) { ! holds "${effect%% *}" "${effect#* }" || echo "$effect"; } & ;;
    *) { ! holds "$effect" || echo "$effect"; } & ;;
    esac
done
# One process asks the kernel for the routes to all nodes.
for effect; do
    case $effect in route\ *) to=${effect#* } && echo "route get ${to% *}" ;; esac
done | ip -force -batch - | while read -r to rest; do
    case " $rest" in *" via "*) via=${rest#*via } && echo "route $to ${via%% *}" ;; esac
done
wait
