# Prints the ConfigMap and the Deployment of CoreDNS as a JSON list.
export PATH=$PATH:/usr/local/bin
[ ! -e "${API_FAILED:-}" ] || { echo 'the API did not list the nodes' >&2; exit 1; }
found=$(kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s -n kube-system get configmap/coredns \
    deployment/coredns --ignore-not-found -o json) || exit 1
[ -n "$found" ] || found='{"items":[]}'
printf '%s\n' "$found"
