# Creates kubeadm's static pod $1 again, so that it reads its certificates, and waits until it runs. $2 and $3 are
# optional: the certificate and the key with which the pod (the controller manager) signs from now on.
# After a container has ended several times, the kubelet delays the next one by 10 s, then 20 s, 40 s, up to 5 minutes.
# A changed manifest is another pod without this delay; kubeadm's own upgrade restarts static pods in this way. Moving
# the manifest away and back is not enough, because the same text is the same pod.
c=$1 m=/etc/kubernetes/manifests/$1.yaml key=provision.dev/certificates-renewed
umask 077
new=$(beside "$m") || exit 1
old=$(ids "$c") || exit 1
# A kubelet that has read no pods from the API since its start removes no pod, so it never starts the successor either.
# It also waits up to a minute for each of its requests to an API server without etcd.
alone='' tries=400
kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout=10s get --raw /readyz >/dev/null 2>&1 || alone=yes tries=800
stop_old() {
    for signal in TERM KILL; do
        for i in $old; do
            ctr -n k8s.io tasks kill -s $signal "$i" 2>/dev/null
            for _ in $(seq 40); do runs "$i" && sleep 0.5 || break; done
        done
    done
}
mark="    $key: \"$(date -u +%Y-%m-%dT%H:%M:%SZ)-$$\""
if grep -q '^  annotations:$' "$m"; then at='^  annotations:$' put=$mark; else at='^metadata:$' put="  annotations:\\n$mark"; fi
signer=
[ -z "$2" ] || signer="s|\( --cluster-signing-cert-file=\).*|\1$2|;s|\( --cluster-signing-key-file=\).*|\1$3|"
sed -e "$signer" -e "\\|^    $key: |d" -e "\\|$at|a\\$put" "$m" >"$new" || exit 1
[ "$(grep -c "^    $key: " "$new")" = 1 ] || { echo "$m is not as kubeadm writes it; it was not changed" >&2; rm -f "$new"; exit 1; }
if [ "$c$alone" = etcd ]; then
    # The kubelet would wait for its own API server, and that one for etcd, until the node is NotReady.
    trap 'systemctl start kubelet' EXIT
    trap 'exit 1' HUP INT TERM PIPE
    systemctl stop kubelet || exit 1
    for ended in $(with_controllers kube-apiserver etcd); do end "$ended" 15; done
fi
sync "$new" && mv -T -- "$new" "$m" || exit 1
# The rollback files of an interrupted change of settings contain the previous certificates.
remove_tree /var/lib/provision/settings/before
[ "$c$alone" != etcd ] || systemctl start kubelet || exit 1
n=0
while :; do
    for i in $(ids "$c"); do
        case " $(echo $old) " in *" $i "*) ;; *) runs "$i" && exit 0 ;; esac
    done
    n=$((n + 1))
    if [ $n = 20 ] && [ -n "$alone" ]; then
        # After its restart, the kubelet knows only the new pod. The old one must release its ports.
        systemctl restart kubelet || exit 1
        stop_old
    fi
    [ $n -lt $tries ] || { echo "no new container of $c runs" >&2; exit 1; }
    sleep 0.5
done
