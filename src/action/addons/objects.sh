# record_objects RECORD DIGEST NAMESPACE [OPTION...]: lists those objects on standard input that exist in the ConfigMap RECORD,
# for `status`, which has no bundle. NAMESPACE is that of objects which name none, or nothing. The options are of kubectl apply.
record_objects() {
    record=$1 digest=$2 namespace=$3
    shift 3
    objects=$(kubectl get ${namespace:+-n "$namespace"} -f - --ignore-not-found --no-headers \
        -o custom-columns=V:.apiVersion,K:.kind,S:.metadata.namespace,N:.metadata.name 2>&1) || lacks_only_kinds "$objects" || return 1
    # Jobs and pods may end and be deleted.
    printf '%s\n' "$objects" | awk 'NF == 4 && $2 != "Job" && $2 != "Pod" && !/["\\]/ { print $1, $2, $3, $4 }' |
        kubectl -n kube-system create configmap "$record" --from-literal="digest=$digest" --from-file=objects=/dev/stdin \
            --dry-run=client -o json | kubectl apply "$@" --field-manager=provision -f - >/dev/null
}
# apply_patiently FILE OPTION...: resources that the file itself defines are served only after some moments, and the pod of a
# webhook may be Ready before it answers, so the command is repeated.
apply_patiently() {
    file=$1 n=0
    shift
    until out=$(kubectl apply "$@" -f - <"$file" 2>&1); do
        n=$((n + 1))
        case $out in *'no matches for kind'* | *'failed calling webhook'*) [ $n -lt 15 ] && sleep 2 && continue ;; esac
        printf '%s\n' "$out" >&2; return 1
    done
}
