# Exits with 0 when applying the manifest with this digest would change nothing, and the ConfigMap $3 records its objects. A
# manifest that is not in the content store was not applied from this node. $4 is the namespace of its objects, or nothing.
export KUBECONFIG=/etc/kubernetes/admin.conf PATH=$PATH:/usr/local/bin
f=/var/lib/provision/blobs/sha256/$1 namespace=${4:-}
[ -f "$f" ] || exit 3
[ "$(kubectl --request-timeout=10s -n kube-system get configmap "$3" --ignore-not-found -o 'jsonpath={.data.digest}')" = "$1" ] || exit 1
[ "$2" = true ] && set -- --server-side --force-conflicts || set --
kubectl --request-timeout=10s diff ${namespace:+-n "$namespace"} "$@" --field-manager=provision -f - <"$f" >/dev/null
