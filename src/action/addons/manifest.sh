# Arguments: $1 the file, $2 its sha256, $3 whether the API server applies it (server-side apply), $4 the ConfigMap that
# records its objects for `status`, which has no bundle, $5 the namespace of objects that name none, or nothing. Fields that
# others have changed are overwritten, as the plan shows. Resources that the file itself defines are served only after
# some moments, and the pod of a webhook may be Ready before it answers, so the command is
# repeated.
export KUBECONFIG=/etc/kubernetes/admin.conf
check "$1" "$2"
f=$1 digest=$2 record=$4 namespace=${5:-} n=0
[ -z "$namespace" ] || kubectl get namespace "$namespace" >/dev/null 2>&1 || kubectl create namespace "$namespace" >/dev/null || exit 1
[ "$3" = true ] && set -- --server-side --force-conflicts || set --
until out=$(kubectl apply ${namespace:+-n "$namespace"} "$@" --field-manager=provision -f - <"$f" 2>&1); do
    n=$((n + 1))
    case $out in *'no matches for kind'* | *'failed calling webhook'*) [ $n -lt 15 ] && sleep 2 && continue ;; esac
    printf '%s\n' "$out" >&2; exit 1
done
objects=$(kubectl get ${namespace:+-n "$namespace"} -f - --ignore-not-found --no-headers \
    -o custom-columns=V:.apiVersion,K:.kind,S:.metadata.namespace,N:.metadata.name <"$f") || exit 1
# Jobs and pods may end and be deleted.
printf '%s\n' "$objects" | awk 'NF == 4 && $2 != "Job" && $2 != "Pod" && !/["\\]/ { print $1, $2, $3, $4 }' |
    kubectl -n kube-system create configmap "$record" --from-literal="digest=$digest" --from-file=objects=/dev/stdin \
        --dry-run=client -o json | kubectl apply "$@" --field-manager=provision -f - >/dev/null
