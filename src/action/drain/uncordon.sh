# Uncordons the node $1 if provision cordoned it. With $2 = ends, also removes the annotation of the upgrade.
k="kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s"
by=$($k get node "$1" -o 'jsonpath={.metadata.annotations.provision\.dev/cordoned-by}') || exit 1
if [ -n "$by" ]; then
    $k patch node "$1" --type merge -p '{"metadata":{"annotations":{"provision.dev/cordoned-by":null}},"spec":{"unschedulable":null}}' >/dev/null || exit 1
fi
if [ "$2" = ends ]; then $k annotate node "$1" provision.dev/upgrading-to- >/dev/null; fi
