# Prints the quorum as the local etcd member reports it: key=value. A member reports its own status without a quorum. A
# member that restarts counts as running when it appears within ten seconds.
running=no
for i in 1 2 3 4 5; do
    for c in /proc/[0-9]*/comm; do
        read -r n 2>/dev/null <"$c" || continue
        if [ "$n" = etcd ]; then running=yes; fi
    done
    if [ "$running" = yes ] || [ "$i" = 5 ]; then break; fi
    sleep 2
done
echo "running=$running"
[ "$running" = yes ] || exit 0
# How many members there are: the port for peers shows this member's own list, also without quorum. It agrees to HTTP/2 and
# speaks 1.1.
u=$(sed -n 's/^ *- --listen-peer-urls=//p' /etc/kubernetes/manifests/etcd.yaml 2>/dev/null)
m=$(DISABLE_HTTP2=1 kubectl --kubeconfig /dev/null --request-timeout=5s --server "$u" --certificate-authority "$p/ca.crt" \
    --client-certificate "$p/peer.crt" --client-key "$p/peer.key" get --raw /members 2>/dev/null </dev/null) &&
    echo "members=$(printf %s "$m" | tr -d '\n')"
s=$(etcdctl $a --command-timeout=8s endpoint status -w json 2>/dev/null) || exit 0
echo "status=$s"
