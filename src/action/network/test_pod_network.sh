# Arguments: $1 the namespace, $2 the timeout in seconds, $3 the number of pods, then other servers as HOST:PORT.
# Waits until all pods run, then connects from each pod to each pod and to the servers.
export KUBECONFIG=/etc/kubernetes/admin.conf
ns=$1 until=$(($(date +%s) + $2)) want=$3
shift 3
pods() { kubectl -n "$ns" get pods -l app=provision-verify -o 'jsonpath={range .items[*]}{.metadata.name} {.status.podIP} {.status.phase}{"\n"}{end}'; }
while :; do
    list=$(pods) && [ "$(printf '%s\n' "$list" | grep -c ' Running$')" = "$want" ] && break
    if [ "$(date +%s)" -ge "$until" ]; then
        echo "not all test pods run:" >&2; printf '%s\n' "$list" >&2
        kubectl -n "$ns" get events --sort-by=.lastTimestamp 2>/dev/null | tail -n 8 >&2
        exit 1
    fi
    sleep 0.5
done
ips=$(printf '%s\n' "$list" | cut -d' ' -f2)
# The Service is tested from every node too, because a kube-proxy that lost its watch receives no updates.
ips="$ips $(kubectl -n "$ns" get service provision-verify -o 'jsonpath={.spec.clusterIP}')" || exit 1
for pod in $(printf '%s\n' "$list" | cut -d' ' -f1); do
    until kubectl -n "$ns" exec "$pod" -- /bin/sh -c 'ips=$1; shift; for ip in $ips; do case $ip in *:*) u="[$ip]" ;; *) u=$ip ;; esac
            busybox timeout 5 busybox wget -q -O - "http://$u:8080/hostname" >/dev/null || { echo "no answer from $ip" >&2; exit 1; }; done
        for server; do host=${server%:*}; host=${host#[}
            busybox timeout 8 busybox nc "${host%]}" "${server##*:}" -e /bin/sh -c : </dev/null || { echo "no connection to $server" >&2; exit 1; }
        done' sh "$ips" "$@"; do
        if [ "$(date +%s)" -ge "$until" ]; then echo "from pod $pod" >&2; printf '%s\n' "$list" >&2; exit 1; fi
        sleep 1
    done
done
