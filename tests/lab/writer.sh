# shellcheck shell=sh
# Writes through the endpoint that this node uses, and retries each failed write once. Stores in /run/writes how many
# writes succeeded at the first try, how many at the second, and how many were lost.
# /run/failed has the time and the error of each failure.
n=0 succeeded=0 again=0 lost=0
note() { echo "$(date +%T) $(tail -n 1 /run/said)" >>/run/failed; }
k="kubectl --kubeconfig /run/admin.conf --request-timeout=8s"
until $k create configmap probe --from-literal=n=0; do sleep 1; done
while [ ! -e /run/stop ]; do
    n=$((n + 1)); p="{\"data\":{\"n\":\"$n\"}}"
    if $k patch configmap probe -p "$p" 2>/run/said; then succeeded=$((succeeded + 1))
    elif note; sleep 1; $k patch configmap probe -p "$p" 2>/run/said; then again=$((again + 1))
    else note; lost=$((lost + 1)); fi
    echo "$succeeded $again $lost" >/run/writes.partial; mv /run/writes.partial /run/writes
    sleep 0.3
done
