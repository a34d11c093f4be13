# Sends the pods in $INPUT to the API as the user $1, in dry runs, which store nothing. With the path $2 there is one pod,
# and the script fails with its refusal. Without, the script prints the names of the pods that were admitted in time.
# The API finds a running pod of the same name only after the admission.
export KUBECONFIG=/etc/kubernetes/admin.conf
if [ -n "$2" ]; then
    kubectl --as="$1" --request-timeout=40s create --validate=false --raw "$2?dryRun=All" -f "$INPUT" >/dev/null || exit
else
    timeout 20 kubectl --as="$1" create --validate=false --dry-run=server -o name -f "$INPUT" 2>&1 |
        sed -n 's,^Error from server (AlreadyExists): .* pods "\([^"]*\)" already exists.*,pod/\1,; /^pod\//p'
fi
echo end
