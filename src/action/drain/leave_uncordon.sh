# Cancels the removal of the node $1, and uncordons it if provision cordoned it.
k="kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s"
by=$($k get node "$1" -o 'jsonpath={.metadata.annotations.provision\.dev/leaving}') || exit 1
case $by in
us) $k patch node "$1" --type merge -p '{"metadata":{"annotations":{"provision.dev/leaving":null}},"spec":{"unschedulable":null}}' >/dev/null ;;
?*) $k annotate node "$1" provision.dev/leaving- >/dev/null ;;
esac
