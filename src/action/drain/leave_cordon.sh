# Cordons the node $1 before its removal, and records whether it was cordoned already.
k="kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s"
off=$($k get node "$1" -o 'jsonpath={.spec.unschedulable}') && by=$($k get node "$1" -o 'jsonpath={.metadata.annotations.provision\.dev/leaving}') || exit 1
if [ -z "$by" ]; then if [ "$off" = true ]; then by=others; else by=us; fi; fi
$k patch node "$1" --type merge -p "{\"metadata\":{\"annotations\":{\"provision.dev/leaving\":\"$by\"}},\"spec\":{\"unschedulable\":true}}" >/dev/null
