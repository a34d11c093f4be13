# Publishes CA certificates in the cluster, waits until service accounts have them, and prints the time.
# $1 the CA, $2 the file of its certificates, $3 "alone" to remove the old CA for aggregated API servers (the API
# servers only add CAs there), $4 the timeout in seconds.
quoted="\"$(sed 's/$/\\n/' "$2" | tr -d '\n')\""
case $1 in
kubernetes) field=client-ca-file ;;
front-proxy) field=requestheader-client-ca-file ;;
*) date -u +%Y-%m-%dT%H:%M:%SZ; exit 0 ;;
esac
if [ "$3" = alone ]; then
    kube -n kube-system patch configmap extension-apiserver-authentication --type merge -p "{\"data\":{\"$field\":$quoted}}" >&2 || exit 1
fi
[ "$1" = kubernetes ] || { date -u +%Y-%m-%dT%H:%M:%SZ; exit 0; }
plain=$(base64 <"$2" | tr -d '\n')
# A joining host verifies this text with its token. The controller manager signs the text again.
now=$(kube -n kube-public get configmap cluster-info -o 'jsonpath={.data.kubeconfig}') || exit 1
[ -n "$now" ] || { echo "the ConfigMap cluster-info has no kubeconfig" >&2; exit 1; }
new=$(printf '%s\n' "$now" | sed "s|^\( *certificate-authority-data: \).*|\1$plain|")
if [ "$now" != "$new" ]; then
    made=$(printf '%s\n' "$new" | kubectl create configmap cluster-info -n kube-public --from-file=kubeconfig=/dev/stdin --dry-run=client -o yaml) || exit 1
    printf '%s\n' "$made" | kube -n kube-public replace -f - >&2 || exit 1
fi
until=$(($(date +%s) + $4))
while :; do
    # The CA is in each namespace, and in older clusters also in the Secrets of service accounts.
    maps=$(kube get configmaps --all-namespaces --field-selector metadata.name=kube-root-ca.crt -o 'go-template={{range .items}}{{index .data "ca.crt" | printf "%q"}}{{"\n"}}{{end}}') &&
        secrets=$(kube get secrets --all-namespaces --field-selector type=kubernetes.io/service-account-token -o 'jsonpath={range .items[*]}{.data.ca\.crt}{"\n"}{end}') &&
        ! printf '%s\n' "$maps" | grep -v '^$' | grep -qvxF -- "$quoted" && ! printf '%s\n' "$secrets" | grep -v '^$' | grep -qvxF -- "$plain" && break
    [ "$(date +%s)" -lt "$until" ] || { echo "service accounts did not get the CA within $4 s: check that the controller manager runs" >&2; exit 1; }
    sleep 1
done
# Creation times have whole seconds: a pod of the current second may have the old CA.
sleep 1.1
date -u +%Y-%m-%dT%H:%M:%SZ
