# Functions for the member of etcd on this host, which work without a quorum. They follow etcd_access.sh.
# shellcheck disable=SC2086 # These are arguments.
own_member() { etcdctl --endpoints https://127.0.0.1:2379 ${a#--endpoints * } "$@"; }
member_runs() { grep -qsx etcd /proc/[0-9]*/comm; }
# Prints the path of its database: that of our unit, of the unit of Kubespray or KubeKey, or of the static pod.
database() {
    of_site=$(sed -n 's/^ETCD_DATA_DIR=//p' /etc/etcd.env 2>/dev/null | tail -n 1 | tr -d '"')
    for data in /var/lib/provision-etcd /var/lib/private/provision-etcd "${of_site:-/var/lib/etcd}" /var/lib/etcd; do
        [ ! -s "$data/member/snap/db" ] || { echo "$data/member/snap/db"; return; }
    done
    return 1
}
# Prints the members in a database, which has them as text, and may also have some that were removed.
members_in() { tr -c '[:print:]' '\n' <"$1" | grep -o '{"id":[0-9]*,"peerURLs":\["[^}\]*}' | sort -u | head -n 100; }
peer_url() {
    sed -n 's/.*--listen-peer-urls=\([^ ,"]*\).*/\1/p' /etc/systemd/system/provision-etcd.service \
        /etc/kubernetes/manifests/etcd.yaml 2>/dev/null | head -n 1
}
# Prints its own list of all members as JSON. The port for peers agrees to HTTP/2 and speaks 1.1.
own_list() {
    url=$(peer_url)
    if [ -s "$m/peer.crt" ]; then keys=$m; else keys=$p; fi
    [ -n "$url" ] && DISABLE_HTTP2=1 timeout 5 kubectl --kubeconfig /dev/null --server "$url" --certificate-authority "$keys/ca.crt" \
        --client-certificate "$keys/peer.crt" --client-key "$keys/peer.key" get --raw /members 2>/dev/null </dev/null
}
