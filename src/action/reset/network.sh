# What kube-proxy, the kubelet, the CNI plugins and provision-network create.
own_chains='KUBE-|CNI-|PROVISION-PODS' own_links='cni0 kube-ipvs0 nodelocaldns' own_protocol=113
# routes_named TABLES PROTOCOLS: prints each table that has routes or rules, and each protocol that has routes.
routes_named() (
    ip route show >/dev/null || exit 1
    for family in -4 -6; do
        # A table without routes does not exist, and neither does a family that is disabled.
        for table in $1; do
            [ -z "$(ip $family route show table "$table" 2>/dev/null; ip $family rule show table "$table" 2>/dev/null)" ] ||
                echo "routing table $table"
        done
        for protocol in $2; do
            [ -z "$(ip $family route show proto "$protocol" 2>/dev/null)" ] || echo "routes of protocol $protocol"
        done
    done
)
# remove_routes TABLES PROTOCOLS: fails, and names them, when some remain.
remove_routes() (
    for family in -4 -6; do
        for table in $1; do
            ip $family route flush table "$table" 2>/dev/null
            while ip $family rule del table "$table" 2>/dev/null; do :; done
        done
        for protocol in $2; do ip $family route flush proto "$protocol" 2>/dev/null; done
    done
    left=$(routes_named "$1" "$2") || exit 1
    [ -n "$left" ] || exit 0
    printf '%s\n' "$left" | sed 's/^/failed to remove the /' >&2
    echo 'stop the program that creates these routes, or reboot the host, and run the same command again' >&2
    exit 1
)
# links_named NAMES: prints the interfaces with these names. A name that ends with `*` is a prefix.
links_named() (
    set -f
    all=$(ip -o link show) || exit 1
    for link in $(printf '%s\n' "$all" | cut -d' ' -f2 | sed 's/[@:].*//'); do
        # shellcheck disable=SC2254 # The name is a pattern.
        for name in $1; do case $link in $name) echo "$link" && break ;; esac; done
    done
)
remove_links() (
    set -f
    links=$(links_named "$1") || exit 1
    for link in $links; do
        # The peer of a veth is deleted with it.
        ip link del "$link" 2>/dev/null || ! ip link show "$link" >/dev/null 2>&1 ||
            { echo "failed to delete the interface $link" >&2; exit 1; }
    done
)
