#!/bin/sh
# Configures the pod network of this node every 2 s, with the kubectl, ip and nft of the node.
set -eu
own=/proc/$$/root
account=$own/var/run/secrets/kubernetes.io/serviceaccount
cat >/tmp/kubeconfig <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "own",
 "clusters": [{"name": "own", "cluster": {"server": "$SERVER", "certificate-authority": "$account/ca.crt"}}],
 "users": [{"name": "own", "user": {"tokenFile": "$account/token"}}],
 "contexts": [{"name": "own", "context": {"cluster": "own", "user": "own"}}]}
END
on_node() { busybox chroot /host /usr/bin/env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"; }

configure() {
    on_node kubectl --kubeconfig "$own/tmp/kubeconfig" --cache-dir "$own/tmp/cache" --request-timeout=10s \
        get nodes,pods,networkpolicies --all-namespaces -o go-template="$(cat /agent/state.tpl)" >/tmp/state || return
    echo >>/tmp/state
    while read -r what name pods address; do
        [ "$what" = node ] || continue
        if [ "$name" != "$NODE" ]; then
            on_node ip route replace "$pods" via "$address" proto 77 || return
        elif [ ! -e /host/etc/cni/net.d/10-network.conflist ]; then
            busybox mkdir -p /host/etc/cni/net.d
            echo '{"cniVersion": "0.4.0", "name": "network", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
                "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "'"$pods"'"}}]}' >/host/etc/cni/net.d/new
            busybox mv /host/etc/cni/net.d/new /host/etc/cni/net.d/10-network.conflist
        fi
    done </tmp/state
    {
        echo 'table inet network; delete table inet network'
        echo 'table inet network { chain pods { type filter hook forward priority 0; ct state established,related accept'
        [ "$ENFORCE" != true ] || { busybox sed -n 's/^allow //p' /tmp/state; busybox sed -n 's/^deny //p' /tmp/state; }
        echo '}; }'
    } | on_node nft -f -
}

while :; do
    if configure; then : >/tmp/ready; fi
    sleep 2
done
