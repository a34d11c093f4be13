# shellcheck shell=sh
# Writes through the endpoint that this node uses, and retries each failed write once. Stores in /run/writes how many
# writes succeeded at the first try, how many at the second, and how many were lost.
# A kubelet of another version replaces the local load balancer. A write that fails then does not count when the node is
# drained, because a pod would run elsewhere.
# /run/failed has the time and the error of each failure.
# With the argument `openssl`, that program makes each first try, for a quarter of the processor time of kubectl.
n=0 succeeded=0 again=0 lost=0
note() { echo "$(date +%T) $(tail -n 1 /run/said)" >>/run/failed; }
k="kubectl --kubeconfig /run/admin.conf --request-timeout=8s"
drained() {
    grep -q 'connection to the server .* was refused' /run/said || return 1
    for _ in $(seq 60); do
        if off=$($k get node w1 -o 'jsonpath={.spec.unschedulable}' 2>/dev/null); then [ "$off" = true ]; return; fi
        sleep 0.2
    done
    return 1
}
by_kubectl() { $k patch configmap probe -p "$p" 2>/run/said; }
value() { sed -n "s/^ *$1: //p" /run/admin.conf; }
server=$(value server | sed 's,^https://,,')
case ${server%:*} in *[!0-9.]*) check=-verify_hostname ;; *) check=-verify_ip ;; esac
for part in client-key client-certificate certificate-authority; do value $part-data | base64 -d >/run/$part.pem; done
by_openssl() {
    printf '%s\r\n' 'PATCH /api/v1/namespaces/default/configmaps/probe HTTP/1.0' "Host: $server" \
        'Content-Type: application/merge-patch+json' "Content-Length: $((${#p} + 2))" '' "$p" |
        timeout 8 openssl s_client -quiet -verify_quiet -verify_return_error -connect "$server" "$check" "${server%:*}" \
            -key /run/client-key.pem -cert /run/client-certificate.pem -CAfile /run/certificate-authority.pem >/run/said 2>&1
    grep -q '^HTTP/1\.. 200 ' /run/said
}
until $k create configmap probe --from-literal=n=0; do sleep 1; done
while [ ! -e /run/stop ]; do
    n=$((n + 1)); p="{\"data\":{\"n\":\"$n\"}}"
    if "by_${1:-kubectl}"; then succeeded=$((succeeded + 1))
    elif note; sleep 1; by_kubectl; then again=$((again + 1))
    elif drained; then echo "$(date +%T) the load balancer of the drained node was replaced" >>/run/failed
    else note; lost=$((lost + 1)); fi
    echo "$succeeded $again $lost" >/run/writes.partial; mv /run/writes.partial /run/writes
    sleep 0.3
done
