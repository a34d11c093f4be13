# Arguments: $1 the file, $2 its sha256, $3 whether the API server applies it (server-side apply), $4 the ConfigMap that
# records its objects, $5 the namespace of objects that name none, or nothing. Fields that others have changed are
# overwritten, as the plan shows.
export KUBECONFIG=/etc/kubernetes/admin.conf
check "$1" "$2"
f=$1 digest=$2 record=$4 namespace=${5:-}
[ -z "$namespace" ] || kubectl get namespace "$namespace" >/dev/null 2>&1 || kubectl create namespace "$namespace" >/dev/null || exit 1
[ "$3" = true ] && set -- --server-side --force-conflicts || set --
apply_patiently "$f" ${namespace:+-n "$namespace"} "$@" --field-manager=provision || exit 1
record_objects "$record" "$digest" "$namespace" "$@" <"$f"
