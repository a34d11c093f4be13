# The last lines of the kubelet, and of the containers of kube-system that do not run or ended in the last 3 minutes:
# static pods write to files below $1.
clean() { tr -cd '\11\12\40-\176' | cut -c1-300; }
echo "== kubelet"
journalctl --no-pager -q -n 3 -o cat -u kubelet 2>/dev/null | clean
tasks=$(ctr -n k8s.io tasks ls 2>/dev/null)
shown=0
for d in $(ls -td "$1"/kube-system_*/*/ 2>/dev/null | head -n 40); do
    c=${d%/} && c=${c##*/}
    runs=
    for i in $(ctr -n k8s.io containers ls -q "labels.\"io.kubernetes.container.name\"==$c,labels.\"io.kubernetes.pod.namespace\"==kube-system" 2>/dev/null); do
        if printf '%s\n' "$tasks" | grep -q "^$i .*RUNNING"; then runs=yes; fi
    done
    if [ -z "$runs" ]; then
        # The newest file is still empty while the next container is created.
        state="does not run" f=$(ls -lt "$d"*.log 2>/dev/null | awk '$5 > 0 { print $NF; exit }')
    else
        # A container that fails at its start also runs from time to time. The previous one left the second file.
        state="was restarted" f=$(ls -t "$d"*.log 2>/dev/null | sed -n 2p)
        [ -n "$f" ] && [ -n "$(find "$f" -mmin -3)" ] || continue
    fi
    [ -s "$f" ] || continue
    echo "== $c, which $state ($f)"
    tail -n 4 "$f" | clean
    shown=$((shown + 1))
    [ "$shown" -lt 2 ] || break
done
