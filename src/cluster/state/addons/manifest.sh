# Exits with 0 when applying the manifest with this digest would change nothing, and the ConfigMap $3 records its objects. A
# manifest that is not in the content store was not applied from this node. $4 is the namespace of its objects, or nothing.
f=/var/lib/provision/blobs/sha256/$1 namespace=${4:-}
[ -f "$f" ] || exit 3
[ "$(kube_briefly -n kube-system get configmap "$3" --ignore-not-found -o 'jsonpath={.data.digest}')" = "$1" ] || exit 1
[ "$2" = true ] && set -- --server-side --force-conflicts || set --
kube_briefly diff ${namespace:+-n "$namespace"} "$@" --field-manager=provision -f - <"$f" >/dev/null
