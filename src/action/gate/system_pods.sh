# Fails with the pods of kube-system on the node $1 that are neither ready nor completed.
all=$(kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s -n kube-system get pods --field-selector "spec.nodeName=$1" \
    -o 'jsonpath={range .items[*]}{.metadata.name} {.status.phase} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}') || exit 1
bad=$(printf %s "$all" | grep -v -e ' Succeeded' -e ' Running True$')
[ -z "$bad" ] || { printf '%s\n' "$bad" >&2; exit 1; }
