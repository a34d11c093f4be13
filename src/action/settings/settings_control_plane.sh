# Creates static pods of a control plane again, and waits until the kubelet runs them.
# $1 the kubeadm configuration, $2 "yes" for a new certificate of the API server, $3 the components, $4 a directory:
# $4/before has the files for a rollback. With $5 = upgrade all these components restart, and with "renew" their
# certificates are renewed too.
config=$1 certificate=$2 components=$3 kept=$4 upgrade=$5
pki=/etc/kubernetes/pki manifests=/etc/kubernetes/manifests
umask 077
mkdir -p "$kept/before" || exit 1
# After an interruption from here on, the next run repeats the whole change.
echo unfinished | put /dev/stdin "$kept/control-plane.yaml" 600 || exit 1
if [ "$certificate" = yes ]; then
    # The current certificate stays in place until the new one is complete.
    new=${config%/*}/pki
    remove_tree "$new" && mkdir -p "$new" && ln -s "$pki/ca.crt" "$pki/ca.key" "$new/" || exit 1
    { cat "$config" && echo "certificatesDir: $new"; } >"$config.pki" || exit 1
    kubeadm init phase certs apiserver --config "$config.pki" || exit 1
    for f in apiserver.crt apiserver.key; do
        [ -e "$kept/before/$f" ] || put "$pki/$f" "$kept/before/$f" || exit 1
    done
    put "$new/apiserver.key" "$pki/apiserver.key" && put "$new/apiserver.crt" "$pki/apiserver.crt" && chmod 644 "$pki/apiserver.crt" || exit 1
    remove_tree "$new" "$config.pki"
fi
[ "$upgrade" != renew ] || kubeadm certs renew all --config "$config" || exit 1
# The kubelet is stopped meanwhile. It would wait 34 s for its unavailable API server, and 10 to 15 s more before it
# starts a changed pod. Pods keep running without it. It is started at the end, also after a failure.
trap 'systemctl start kubelet' EXIT
trap 'exit 1' HUP INT TERM
systemctl stop kubelet || exit 1
changed='' is_first_try=''
[ -e "$kept/before/etcd.yaml" ] || is_first_try=yes
for c in $components; do
    [ -e "$kept/before/$c.yaml" ] || put "$manifests/$c.yaml" "$kept/before/$c.yaml" || exit 1
    sum=$(sha256sum <"$manifests/$c.yaml")
    case $c in
    etcd) kubeadm init phase etcd local --config "$config" ;;
    *) kubeadm init phase control-plane "${c#kube-}" --config "$config" ;;
    esac || exit 1
    # An interrupted run may have written the manifest, while the previous container still runs and is healthy. The API
    # server may have the same manifest, but another certificate.
    now=$(sha256sum <"$manifests/$c.yaml")
    [ -n "$upgrade" ] || [ "$now" != "$sum" ] || [ "$now" != "$(sha256sum <"$kept/before/$c.yaml")" ] || [ "$c$certificate" = kube-apiserveryes ] || continue
    changed="$changed $c"
done
# shellcheck disable=SC2086 # A list of components.
changed=" $(with_controllers $changed)"
own=$(sed -n 's/^ *- --advertise-address=//p' "$manifests/kube-apiserver.yaml")
case $own in *:*) own="[$own]" ;; esac
case " $changed " in
*" etcd "*)
    # A kubelet that uses the local API server (always from 1.35 on) would wait for it, while that server waits for
    # etcd. So the API server completes its requests and stops first.
    if [ -n "$upgrade" ] || grep -q "server: https://$own:" /etc/kubernetes/kubelet.conf; then end kube-apiserver 15; fi
    ;;
esac
# The grace period of the kubelet is 30 s.
for c in $changed; do end "$c" 30; done
# The time of this file lets a rollback prove that the new etcd has written nothing.
case "$is_first_try$changed " in yes*" etcd "*) : >"$kept/before/etcd.stopped" || exit 1 ;; esac
old=
for c in $changed; do old="$old $(ids "$c")"; done
systemctl start kubelet || exit 1
for c in $changed; do
    n=0
    while :; do
        for i in $(ids "$c"); do
            case " $(echo $old) " in *" $i "*) ;; *) runs "$i" && break 2 ;; esac
        done
        n=$((n + 1))
        [ $n -lt 300 ] || { echo "no new container of $c runs" >&2; exit 1; }
        sleep 0.4
    done
done
