# Arguments: $1 the chart, $2 its sha256, $3 the release, $4 the namespace, $5 the description, $6 the
# label, $7 the timeout in seconds, $8 whether a failed change is rolled back, $9 whether the API server applies
# the objects, $10 whether to skip the check of the values against the chart's schema, $11 the Pod Security Standard
# of the namespace or nothing. Each line on standard input is one file of values in base64. The values are stored only
# in memory.
#
# A pending revision blocks every later one. If the mark of an installation by `provision` exists, that
# installation was interrupted on this host, for example by a power cut. Its record is removed, and the next
# revision adopts its objects. The same is done after an uninstallation that stopped, for example at a hook that
# refused: helm itself only offers to delete the rest, which may be storage.
export KUBECONFIG=/etc/kubernetes/admin.conf PATH=$PATH:/usr/local/bin
chart=$1 sum=$2 release=$3 ns=$4 mark=$5 label=$6 seconds=$7 atomic=$8 server=$9 skip_schema=${10} standard=${11}
check "$chart" "$sum"
umask 077
t=/run/provision/helm-$ns.$release
mkdir -p /run/provision && remove_tree "$t" && mkdir "$t" || exit 1
trap 'remove_tree "$t"' EXIT
trap 'exit 143' TERM INT HUP
# No plugin or setting of the administrator's.
export HOME="$t"
ln -s "$chart" "$t/chart.tgz" || exit 1
set --; n=0
while read -r line; do
    n=$((n + 1)); printf %s "$line" | base64 -d >"$t/$n.yaml" && set -- "$@" -f "$t/$n.yaml" || exit 1
done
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
# helm 4 has another name for --atomic, and uses server-side apply for new releases by default.
case $(helm version --template '{{.Version}}') in
    v3.*) undo=--atomic ;;
    *) undo=--rollback-on-failure; [ "$server" = true ] || set -- "$@" --server-side=false ;;
esac
[ "$atomic" = true ] && set -- "$@" "$undo"
[ "$skip_schema" = true ] && set -- "$@" --skip-schema-validation
if [ -n "$standard" ]; then
    kubectl get namespace "$ns" >/dev/null 2>&1 || kubectl create namespace "$ns" >/dev/null || exit 1
    kubectl label namespace "$ns" --overwrite "pod-security.kubernetes.io/enforce=$standard" \
        "pod-security.kubernetes.io/warn=$standard" >/dev/null || exit 1
fi
before=$(newest)
mkdir -p "${begun%/*}" && : >"$begun" || exit 1
# The pod of a webhook may be Ready before it answers.
until=$(($(date +%s) + (seconds < 120 ? seconds : 120)))
while :; do
    # shellcheck disable=SC2016 # The inner shell expands these.
    sh -c 'echo $$ >"$0" && exec helm "$@"' "$t/pid" upgrade --install "$release" "$t/chart.tgz" -n "$ns" --create-namespace \
        --reset-values --wait --timeout "${seconds}s" --description "$mark" --labels "$label" "$@" >"$t/out" 2>&1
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
