# Uninstalls the Helm release $1 in the namespace $2, and waits up to $3 seconds until its objects are deleted.
export KUBECONFIG=/etc/kubernetes/admin.conf
# No plugin or setting of the administrator's.
HOME=$(mktemp -d /run/provision/helm.XXXXXX) || exit 1
export HOME
trap 'rm -rf "$HOME"' EXIT
helm uninstall "$1" --namespace "$2" --wait --timeout "$3s" >&2
