# Prints the Helm releases with the label $1 as JSON, or nothing when helm is not installed.
export KUBECONFIG=/etc/kubernetes/admin.conf
command -v helm >/dev/null || exit 0
helm list --all-namespaces --selector "$1" -o json
