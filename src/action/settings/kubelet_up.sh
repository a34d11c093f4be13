# A healthy kubelet renews its lease when it starts, and then every 10 s.
up() {
    begun=$(date -u +%Y%m%d%H%M%S)
    systemctl reset-failed kubelet 2>/dev/null
    systemctl restart kubelet || return 1
    n=0
    while [ $n -lt 60 ]; do
        t=$(kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout=5s -n kube-node-lease get lease "$node" -o 'jsonpath={.spec.renewTime}' 2>/dev/null)
        # The time is in UTC. Not every `date -d` reads its format.
        t=$(printf %s "$t" | tr -cd 0-9 | cut -c1-14)
        if [ -n "$t" ] && [ "$t" -gt "$begun" ] && systemctl -q is-active kubelet; then return 0; fi
        n=$((n + 1))
        sleep 1
    done
    return 1
}
