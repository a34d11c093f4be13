# Lets the controller manager replace the tokens of other keys in Secrets of service accounts, and prints the Secrets that
# keep such a token. No token is printed or passed to a program as an argument.
# $1 the id of the new key, $2 the namespace whose tokens are replaced, or "all", $3 the timeout in seconds.
id=$1 scope=$2
# Prints the namespace and the name of each Secret without a token of the new key.
others() {
    all=$(kube_patiently get secrets --all-namespaces --field-selector type=kubernetes.io/service-account-token \
        -o 'jsonpath={range .items[*]}{.metadata.namespace} {.metadata.name} {.data.token}{"\n"}{end}') || return 1
    printf '%s\n' "$all" | while read -r namespace name token; do
        [ -n "$name" ] || continue
        # The header of a token is base64url without padding.
        header=$(printf %s "$token" | base64 -d | cut -d. -f1 | tr _- /+)
        case $(printf '%s==' "$header" | base64 -d 2>/dev/null) in *"\"$id\""*) ;; *) echo "$namespace $name" ;; esac
    done
}
chosen() { printf '%s\n' "$1" | awk -v scope="$scope" 'NF && (scope == "all" || $1 == scope)'; }
# Pods that are restarted after this script are newer than the switch, also in whole seconds.
sleep 1.1
left=$(others) || exit 1
chosen "$left" | while read -r namespace name; do
    kube_patiently -n "$namespace" patch secret --type merge -p '{"data":{"token":null}}' -- "$name" >&2 </dev/null || exit 1
done || exit 1
until=$(($(date +%s) + $3))
while [ -n "$(chosen "$left")" ]; do
    [ "$(date +%s)" -lt "$until" ] || { echo "the controller manager issued no new token within $3 s for: $(chosen "$left")" >&2; exit 1; }
    sleep 1
    left=$(others) || exit 1
done
printf '%s\n' "$left" | awk 'NF { print $1 "/secret/" $2 }'
