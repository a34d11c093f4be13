# How often the kubelet started the newest pod of each component of the control plane in $@, and whether it runs now.
# The kubelet writes a log for each start: LOGS/kube-system_COMPONENT-NODE_UID/COMPONENT/NUMBER.log.
logs=$1
shift
tasks=$(ctr -n k8s.io tasks ls) || exit 1
for c in "$@"; do
    d=$(ls -td "$logs/kube-system_$c"-*/"$c" 2>/dev/null | head -n 1)
    [ -n "$d" ] || continue
    last=$(ls "$d" | sed -n 's/^\([0-9]\{1,9\}\)\.log$/\1/p' | sort -n | tail -n 1)
    runs=ended
    for i in $(ctr -n k8s.io containers ls -q "labels.\"io.kubernetes.container.name\"==$c,labels.\"io.kubernetes.pod.namespace\"==kube-system"); do
        if printf '%s\n' "$tasks" | grep -q "^$i .*RUNNING"; then runs=runs; fi
    done
    echo "$c ${last:-0} $runs"
done
