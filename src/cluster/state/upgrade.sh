# Prints the upgrade state of this host as key=value lines. A host with admin.conf also prints that of the cluster.
export PATH=$PATH:/usr/local/bin
echo "mark=$(cat /var/lib/provision/upgrade/kubeadm 2>/dev/null)"
case $(systemctl is-active provision-kubeadm-upgrade.service 2>/dev/null) in active | activating) echo running=yes ;; esac
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    i=$(sed -n 's/^ *image: *//p' "/etc/kubernetes/manifests/$c.yaml" 2>/dev/null | head -n 1)
    [ -z "$i" ] || echo "$c=${i##*:}"
done
[ -s /etc/kubernetes/admin.conf ] && command -v kubectl >/dev/null || exit 0
# kubectl repeats its discovery when the API hangs, which could exceed the time of the probe.
deadline=$(($(date +%s) + 50))
get() {
    left=$((deadline - $(date +%s)))
    [ $left -gt 0 ] && timeout $left kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=8s -n kube-system get "$@" --ignore-not-found
}
c=$(get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}') || exit 0
[ -z "$c" ] || echo "cluster=$(printf %s "$c" | base64 | tr -d '\n')"
v=$(printf '%s\n' "$c" | sed -n 's/^kubernetesVersion: *//p')
[ -z "$v" ] || echo "configured=$v"
p=$(get daemonset kube-proxy -o 'jsonpath={.spec.template.spec.containers[0].image}') &&
    d=$(get deployment coredns -o 'jsonpath={.spec.template.spec.containers[0].image}') || exit 0
echo addons=read
[ -z "$p" ] || echo "proxy=${p##*:}"
[ -z "$d" ] || echo "coredns=${d##*:}"
