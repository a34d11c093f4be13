# Cordons the node $1 for the upgrade to version $2, and records whether provision cordoned it.
k="kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s"
off=$($k get node "$1" -o 'jsonpath={.spec.unschedulable}') || exit 1
if [ "$off" = true ]; then
    $k annotate node "$1" --overwrite "provision.dev/upgrading-to=$2" >/dev/null
else
    $k patch node "$1" --type merge -p "{\"metadata\":{\"annotations\":{\"provision.dev/upgrading-to\":\"$2\",\"provision.dev/cordoned-by\":\"upgrade\"}},\"spec\":{\"unschedulable\":true}}" >/dev/null
fi
