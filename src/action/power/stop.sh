# Stops the containers of the group $2 with their stop signals, and kills each after the grace period of its pod, at the
# latest after $1 seconds. Prints the pods of those that were killed. The other arguments are those of `running`.
limit=$1
shift
! systemctl -q is-active kubelet || { echo "the kubelet runs, and would start the containers again" >&2; exit 1; }
# Containers continue to run without containerd.
systemctl start containerd && ids=$(running "$@") || exit 1
begun=$(date +%s) due=''
for id in $ids; do
    # The CRI plugin keeps its settings as JSON in base64. They include the environment, so they are never printed.
    info=$(ctr -n k8s.io containers info "$id") || continue
    settings=$(printf '%s\n' "$info" | sed -n '/"io.cri-containerd.container.metadata"/,/}/s/.*"value": "\(.*\)".*/\1/p' | base64 -d)
    signal=$(printf %s "$settings" | sed -n 's/.*"StopSignal":"\([A-Za-z0-9+-]*\)".*/\1/p')
    grace=$(printf %s "$settings" | sed -n 's/.*"io.kubernetes.pod.terminationGracePeriod":"\([0-9]\{1,9\}\)".*/\1/p')
    [ "${grace:=30}" -le "$limit" ] || grace=$limit
    ctr -n k8s.io tasks kill -s "${signal:-TERM}" "$id" 2>/dev/null || ctr -n k8s.io tasks kill -s TERM "$id" 2>/dev/null
    due="$due $id:$(($(date +%s) + grace))"
done
label() { ctr -n k8s.io containers info "$2" | sed -n "s/^ *\"io.kubernetes.pod.$1\": \"\(.*\)\".*/\1/p" | head -n 1; }
killed=''
while ids=$(running "$@") || exit 1; [ -n "$ids" ]; do
    now=$(date +%s)
    [ "$now" -lt $((begun + limit + 90)) ] || { echo "these containers do not end:" $ids >&2; exit 1; }
    for id in $ids; do
        at=0
        case $due in *" $id:"*) at=${due#*" $id:"} && at=${at%% *} ;; esac
        [ "$now" -gt "$at" ] || continue
        ctr -n k8s.io tasks kill -a -s KILL "$id" 2>/dev/null
        case $killed in *"$id"*) ;; *) killed="$killed $id" && echo "$(label namespace "$id")/$(label name "$id")" ;; esac
    done
    sleep 0.5
done
# The pods that serve volumes stop later. A volume that hangs must not block the stop, and no signal ends such a sync.
sync </dev/null >/dev/null 2>&1 &
for _ in $(seq 300); do kill -0 $! 2>/dev/null && sleep 0.2 || break; done
