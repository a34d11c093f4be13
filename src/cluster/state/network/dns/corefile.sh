# Prints the ConfigMap and the Deployment of CoreDNS as a JSON list.
[ ! -e "${API_FAILED:-}" ] || { echo 'the API did not list the nodes' >&2; exit 1; }
found=$(kube_briefly -n kube-system get configmap/coredns \
    deployment/coredns --ignore-not-found -o json) || exit 1
[ -n "$found" ] || found='{"items":[]}'
printf '%s\n' "$found"
