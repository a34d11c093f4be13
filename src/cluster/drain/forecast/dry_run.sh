# Sends the pods in $INPUT to the API as the user $1, in dry runs, which store nothing. With the path $2 there is one pod,
# and the script fails with its refusal. Without, the script prints the names of the pods that were admitted in time.
# With `release` as $2, the pods exist and get the labels of a released pod. The script then prints `late` unless the API
# has refused each one that it does not name.
# The API finds a running pod of the same name only after the admission.
export KUBECONFIG=/etc/kubernetes/admin.conf
if [ "$2" = release ]; then
    { timeout 20 kubectl label --overwrite --dry-run=server -o name -f "$INPUT" pod-template-hash- provision.dev/released=tried 2>&1 ||
        [ $? = 1 ] || echo late; } |
        sed -nE '/^(pod\/|late$)/p; s/.*(server .* was refused|Unable to connect|NotFound|Timeout|ServiceUnavailable|etcdserver|failed calling).*/late/p'
elif [ -n "$2" ]; then
    kubectl --as="$1" --request-timeout=40s create --validate=false --raw "$2?dryRun=All" -f "$INPUT" >/dev/null || exit
else
    timeout 20 kubectl --as="$1" create --validate=false --dry-run=server -o name -f "$INPUT" 2>&1 |
        sed -n 's,^Error from server (AlreadyExists): .* pods "\([^"]*\)" already exists.*,pod/\1,; /^pod\//p'
fi
echo end
