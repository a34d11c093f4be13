# Deletes the virtual address $1 from this host. With the name of the node as $2, the pod that manages it is removed
# first, and the script ends when the API answers at the address again.
# With $3, the pod of kube-vip only restarts, because another one has its lease already.
address=$1 node=$2 stays=$3
# keepalived and kube-vip add the address without a subnet. Any other one is the site's.
held() { all=$(ip -o address show) && printf '%s\n' "$all" | awk -v a="$address" '$4 == a "/32" || $4 == a "/128" { print $4, $2 }'; }
answers() { kube_within 3 get --raw /readyz >/dev/null 2>&1; }
# tasks NAME: prints the running containers of a static pod. The kube-vip for Services is no such pod.
tasks() {
    for id in $(listed "$of_pods,labels.\"io.kubernetes.pod.name\"==\"$1-$node\""); do
        ctr -n k8s.io tasks ls | awk -v id="$id" '$1 == id && $3 == "RUNNING" { print id }'
    done 2>/dev/null
}

answered=
if [ -n "$stays" ]; then
    # Without a reset, a client of this host would wait for 45 s on its connection. Not every kernel can do this.
    ss -Kt src "[$address]" >/dev/null 2>&1
    # After TERM, a holder that has not yet read the lease would release it, and could win it again at its start.
    for id in $(tasks kube-vip); do ctr -n k8s.io tasks kill -s KILL "$id" 2>/dev/null; done
elif [ -n "$node" ]; then
    [ -z "$(held)" ] || ! answers || answered=yes
    for name in keepalived kube-vip; do
        manifest=/etc/kubernetes/manifests/$name.yaml
        if [ -e $manifest ]; then
            head -n 1 $manifest | grep -q '^# Written by provision' || continue
            rm -f $manifest || exit 1
        fi

        # The kubelet may be down. After TERM, the pod hands the address over at once.
        signal=TERM n=0
        while ids=$(tasks $name) && [ -n "$ids" ]; do
            [ $((n += 1)) -le 40 ] || { echo "the pod $name does not end" >&2; exit 1; }
            [ $n -le 20 ] || signal=KILL
            for id in $ids; do ctr -n k8s.io tasks kill -s $signal "$id" 2>/dev/null; done
            sleep 1
        done
    done
fi

held | while read -r with_prefix interface; do ip address del "$with_prefix" dev "$interface"; done
left=$(held) && [ -z "$left" ] || { echo "failed to delete the address $address" >&2; exit 1; }

until=$(($(date +%s) + 60))
while [ -n "$answered" ] && ! answers; do
    [ "$(date +%s)" -lt $until ] || { echo "no other control plane took $address: run provision apply to restore it here" >&2; exit 1; }
    sleep 1
done
