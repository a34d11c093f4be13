# Arguments: $1 the chart, $2 its sha256, $3 the release, $4 the namespace, $5 the description, $6 the
# label, $7 the timeout in seconds, $8 whether a failed change is rolled back, $9 whether the API server applies
# the objects, $10 whether to skip the check of the values against the chart's schema, $11 the Pod Security Standard
# of the namespace or nothing, $12 whether the release has only plain objects. The values are on standard input.
#
# A pending revision blocks every later one. If the mark of an installation by `provision` exists, that
# installation was interrupted on this host, for example by a power cut. Its record is removed, and the next
# revision adopts its objects. The same is done after an uninstallation that stopped, for example at a hook that
# refused: helm itself only offers to delete the rest, which may be storage.
chart=$1 sum=$2 release=$3 ns=$4 mark=$5 label=$6 seconds=$7 atomic=$8 server=$9 skip_schema=${10} standard=${11} plain=${12}
check "$chart" "$sum"
t=/run/provision/helm-$ns.$release
read_values
ln -s "$chart" "$t/chart.tgz" || exit 1
# shellcheck disable=SC2086,SC2154 # read_values sets the options.
set -- $values
newest() { helm history "$release" -n "$ns" --max 1 -o json 2>/dev/null; }
begun=/var/lib/provision/helm/$ns.$release
case $(newest) in
*'"status":"uninstalling"'*) kubectl -n "$ns" delete secret -l "owner=helm,name=$release,status=uninstalling" >/dev/null || exit 1 ;;
*'"status":"pending-'*)
    [ -e "$begun" ] || { echo "the newest revision of $release is pending" >&2; exit 83; }
    for s in pending-install pending-upgrade pending-rollback; do
        kubectl -n "$ns" delete secret -l "owner=helm,name=$release,status=$s" >/dev/null || exit 1
    done ;;
esac
# helm 4 has another name for --atomic, and uses server-side apply for new releases by default. That stops at a field
# which someone else has changed, and helm 3 overwrites it. helm 4 also waits for custom resources, and plain objects
# may depend on what the user creates later.
wait=--wait
case $(helm version --template '{{.Version}}') in
v3.*) undo=--atomic ;;
*)
    undo=--rollback-on-failure
    [ "$plain" != true ] || wait=--wait=legacy
    if ! metadata=$(helm get metadata "$release" -n "$ns" -o json 2>"$t/out"); then
        grep -q 'release: not found' "$t/out" || { tail -n 8 "$t/out" >&2; exit 1; }
    fi
    case $server$metadata in
        false*) set -- "$@" --server-side=false ;;
        true | *'"applyMethod":"ssa"'*) set -- "$@" --server-side=true --force-conflicts ;;
    esac ;;
esac
[ "$atomic" = true ] && set -- "$@" "$undo"
[ "$skip_schema" = true ] && set -- "$@" --skip-schema-validation
if [ -n "$standard" ]; then
    kubectl get namespace "$ns" >/dev/null 2>&1 || kubectl create namespace "$ns" >/dev/null || exit 1
    kubectl label namespace "$ns" --overwrite "pod-security.kubernetes.io/enforce=$standard" \
        "pod-security.kubernetes.io/warn=$standard" >/dev/null || exit 1
fi
# The record of keep_objects.sh is that of the revision before.
kubectl -n kube-system delete configmap "provision-release-$ns.$release" --ignore-not-found >/dev/null || exit 1
before=$(newest)
mkdir -p "${begun%/*}" && : >"$begun" || exit 1
# The pod of a webhook may be Ready before it answers.
until=$(($(date +%s) + (seconds < 120 ? seconds : 120)))
while :; do
    # shellcheck disable=SC2016 # The inner shell expands these.
    sh -c 'echo $$ >"$0" && exec helm "$@"' "$t/pid" upgrade --install "$release" "$t/chart.tgz" -n "$ns" --create-namespace \
        --reset-values "$wait" --timeout "${seconds}s" --description "$mark" --labels "$label" "$@" >"$t/out" 2>&1
    code=$?
    [ $code != 0 ] && grep -q 'failed calling webhook' "$t/out" && [ "$(date +%s)" -lt $until ] || break
    sleep 5
done
rm -f "$begun"
[ $code = 0 ] && exit 0
kubectl -n "$ns" get events --field-selector type=Warning --sort-by=.lastTimestamp \
    -o 'custom-columns=OBJECT:.involvedObject.name,REASON:.reason,MESSAGE:.message' --no-headers 2>/dev/null | tail -n 6 >&2
tail -n 8 "$t/out" >&2
[ "$atomic" = true ] || exit 1
# helm reports only that it tried to roll back. The history shows the result.
case $(newest) in
    '' | '[]') exit 82 ;;
    "$before") ;;
    *'"status":"deployed"'*'"description":"Rollback to '*) exit 81 ;;
esac
exit 1
