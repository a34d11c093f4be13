# Prints the readiness of the node $1, then one line for each of its running pods: name, readiness, and the annotation
# of a static pod's mirror.
export PATH=$PATH:/usr/local/bin
k="kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s get"
$k node "$1" -o 'jsonpath=node {.status.conditions[?(@.type=="Ready")].status}{"\n"}' || exit 1
$k pods --all-namespaces --field-selector "spec.nodeName=$1,status.phase=Running" -o 'jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {.status.conditions[?(@.type=="Ready")].status} {.metadata.annotations.kubernetes\.io/config\.mirror}{"\n"}{end}'
