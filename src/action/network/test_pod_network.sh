# Arguments: $1 the namespace, $2 the timeout in seconds, $3 the number of pods, then other servers as HOST:PORT.
# Waits until all pods run, then connects from each pod to the servers, to itself and to the other pods. Of more than 24
# pods it takes 24 at even distances, so that each pod is also reached from 24. Prints "no-signals POD" when a process there
# cannot signal its child.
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
# The Service is tested from every node too, because a kube-proxy that lost its watch receives no updates.
service=$(kubectl -n "$ns" get service provision-verify -o 'jsonpath={.spec.clusterIP}') || exit 1
connect() { # POD ADDRESSES SERVER...
    pod=$1
    shift
    until kubectl -n "$ns" exec "$pod" -- /bin/sh -c 'ips=$1; shift
        busybox sleep 9 >/dev/null 2>&1 & kill $! 2>/dev/null || echo "no-signals $0"
        for ip in $ips; do case $ip in *:*) u="[$ip]" ;; *) u=$ip ;; esac
            busybox timeout 5 busybox wget -q -O - "http://$u:8080/hostname" >/dev/null || { echo "no answer from $ip" >&2; exit 1; }; done
        for server; do host=${server%:*}; host=${host#[}
            busybox timeout 8 busybox nc "${host%]}" "${server##*:}" -e /bin/sh -c : </dev/null || { echo "no connection to $server" >&2; exit 1; }
        done' "$pod" "$@" </dev/null; do
        if [ "$(date +%s)" -ge "$until" ]; then echo "from pod $pod" >&2; return 1; fi
        sleep 1
    done
}
finish() {
    failed=''
    for job in $running; do wait "$job" || failed=yes; done
    running=''
    [ -z "$failed" ] || { printf '%s\n' "$list" | head -n 30 >&2; exit 1; }
}
printf '%s\n' "$list" | awk '{ pod[NR - 1] = $1; ip[NR - 1] = $2 } END { n = NR < 24 ? NR : 24
    for (i = 0; i < NR; i++) { line = pod[i]; for (j = 0; j < n; j++) line = line " " ip[(i + int(j * NR / n)) % NR]; print line } }' | {
    running='' count=0
    while read -r pod ips; do
        connect "$pod" "$ips $service" "$@" &
        running="$running $!" count=$((count + 1))
        [ $((count % 8)) != 0 ] || finish
    done
    finish
    [ "$count" = "$want" ] || { echo "only $count of $want test pods were tested" >&2; exit 1; }
}
