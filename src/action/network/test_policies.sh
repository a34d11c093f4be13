# Arguments: $1 the namespace, $2 the timeout in seconds. The client must reach all test pods, then none of them while
# a network policy exists, and then all of them again: only the policy can have blocked them. $3 is the policy of isolated
# namespaces or nothing. With it, the client must reach the API, by the name $4 if there is one.
export KUBECONFIG=/etc/kubernetes/admin.conf
ns=$1 until=$(($(date +%s) + $2))
ips=$(kubectl -n "$ns" get pods -l app=provision-verify -o 'jsonpath={.items[*].status.podIP}') && [ -n "$ips" ] || exit 1
# Repeats the requests until each has the result $1, "open" or "blocked". $2 is the error. `read` has a time limit of its
# own, because `timeout` needs a signal, which AppArmor may deny.
all_are() {
    until said=$(kubectl -n "$ns" exec policy-client -- busybox sh -c 'want=$1 n=0; shift; for ip in "$@"; do
            case $ip in *:*) u="[$ip]" ;; *) u=$ip ;; esac
            (is=$({ { busybox timeout 3 busybox wget -q -O - "http://$u:8080/hostname" >/dev/null && echo open; } & } |
                 { read -r -t 3 result; echo "${result:-blocked}"; })
             [ "$is" = "$want" ] || echo "$ip is $is") 2>/dev/null &
            n=$((n + 1)); [ $((n % 64)) != 0 ] || wait
        done; wait' sh "$1" $ips 2>&1) && [ -z "$said" ]; do
        [ "$(date +%s)" -lt "$until" ] || { printf '%s\n' "$said" | head -n 6 >&2; echo "$2" >&2; exit 1; }
        sleep 1
    done
}
all_are open "the client does not reach the test pods without a policy"
kubectl -n "$ns" apply -f - >/dev/null <<'POLICY' || exit 1
{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"},
 "spec": {"podSelector": {}, "policyTypes": ["Ingress"]}}
POLICY
all_are blocked "the pod network does not enforce a policy that denies all connections"
kubectl -n "$ns" delete networkpolicy deny >/dev/null || exit 1
all_are open "the client does not reach the test pods after the policy was deleted"
[ -n "$3" ] || exit 0
printf '%s\n' "$3" | kubectl -n "$ns" apply -f - >/dev/null || exit 1
all_are blocked "the policy of isolated namespaces does not block the test pods"
until kubectl -n "$ns" exec policy-client -- /bin/sh -c \
    'busybox timeout 8 busybox nc "${1:-$KUBERNETES_SERVICE_HOST}" 443 -e /bin/sh -c : </dev/null' sh "$4"; do
    [ "$(date +%s)" -lt "$until" ] || { echo "a pod of an isolated namespace does not reach DNS or the API" >&2; exit 1; }
    sleep 1
done
