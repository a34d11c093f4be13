# Prints the static pods of node $1 as key=value lines; pods is the list of the kubelet as one line of JSON. It queries
# the kubelet through the API server, because the status of mirror pods is delayed.
k="api_get /etc/kubernetes/admin.conf 8 /api/v1/nodes/$1/proxy"
echo "now=$(date +%s)"
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    [ ! -e "/etc/kubernetes/manifests/$c.yaml" ] || echo "manifest.$c=yes"
done
echo "healthz=$($k/healthz 2>&1 | head -n 1 | cut -c1-200)"
p=$($k/pods 2>/dev/null) || exit 0
printf 'pods=%s\n' "$(printf %s "$p" | tr -d '\n')"
