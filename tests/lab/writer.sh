# shellcheck shell=sh
# Writes through the endpoint that this node uses, and retries each failed write once. Stores in /run/writes how many
# writes succeeded at the first try, how many at the second, and how many were lost.
# A kubelet of another version replaces the local load balancer. A write that fails then does not count when the node is
# drained, because a pod would run elsewhere.
# /run/failed has the time and the error of each failure.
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
until $k create configmap probe --from-literal=n=0; do sleep 1; done
while [ ! -e /run/stop ]; do
    n=$((n + 1)); p="{\"data\":{\"n\":\"$n\"}}"
    if $k patch configmap probe -p "$p" 2>/run/said; then succeeded=$((succeeded + 1))
    elif note; sleep 1; $k patch configmap probe -p "$p" 2>/run/said; then again=$((again + 1))
    elif drained; then echo "$(date +%T) the load balancer of the drained node was replaced" >>/run/failed
    else note; lost=$((lost + 1)); fi
    echo "$succeeded $again $lost" >/run/writes.partial; mv /run/writes.partial /run/writes
    sleep 0.3
done
