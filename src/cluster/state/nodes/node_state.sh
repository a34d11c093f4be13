# Prints the cluster of this host and whether its membership is complete, as key=value lines.
# $1 the name of its node. Without one, the API is not asked.
yes_no() { if test "$2" "$3"; then echo "$1=yes"; else echo "$1=no"; fi; } # KEY TEST PATH
yes_no kubelet_conf -s /etc/kubernetes/kubelet.conf
yes_no bootstrap_conf -s /etc/kubernetes/bootstrap-kubelet.conf
yes_no admin_conf -s /etc/kubernetes/admin.conf
yes_no etcd_data -d /var/lib/etcd/member
manifests=
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    [ -s "/etc/kubernetes/manifests/$c.yaml" ] && manifests="$manifests$c,"
done
echo "manifests=$manifests"
if [ -s /etc/kubernetes/pki/ca.crt ]; then echo "ca=$(base64 -w0 </etc/kubernetes/pki/ca.crt)"; fi
for d in /etc/kubernetes/pki/rotation-*; do
    if [ -d "$d" ]; then echo "rotation=${d##*/rotation-}"; fi
done
mark=/etc/provision/restoring copies=/var/lib/provision/recovery
# Earlier releases wrote the mark after the clearing, and without the name of the command.
if [ -e $mark ] || { [ -e $copies/pending ] && [ -s $copies/pki/ca.crt ] && [ ! -s /etc/kubernetes/kubelet.conf ]; }; then
    echo restoring=yes
    if grep -qsx recovery $mark || { [ -e $copies/pending ] && ! grep -qsx restore $mark; }; then echo recovering=yes; fi
fi
if [ -e /etc/provision/renewing ]; then echo renewing=yes; fi
if [ -e /etc/provision/stopped ]; then echo stopped=yes; fi
[ -s /etc/provision/cluster ] && echo "claim=$(cat /etc/provision/cluster)"
[ -s /etc/provision/bundle ] && echo "bundle=$(cat /etc/provision/bundle)"
yes_no joined -s /etc/provision/joined
is_active() { is_in 'active activating' "$@"; }
if is_active provision-kubeadm-init.service provision-kubeadm-join.service provision-kubeadm-upgrade.service; then
    for u in provision-kubeadm-init provision-kubeadm-join; do ! is_active $u.service || echo "running=$u"; done
    ! is_active provision-kubeadm-upgrade.service || echo upgrading=yes
fi
certificate=/var/lib/kubelet/pki/kubelet-client-current.pem
if [ ! -s $certificate ] && grep -qs "client-certificate: *$certificate" /etc/kubernetes/kubelet.conf; then echo lost_certificate=yes; fi
if [ -n "$1" ] && [ -s /etc/kubernetes/kubelet.conf ] && command -v kubectl >/dev/null; then
    if out=$(api_get /etc/kubernetes/kubelet.conf 20 "/api/v1/nodes/$1" 2>&1); then
        echo node=yes
        # An annotation may have the same key. No label contains a brace.
        labels=${out#*\"labels\":}
        case ${labels%%\}*} in *'"node-role.kubernetes.io/control-plane":'* | *'"node-role.kubernetes.io/master":'*) echo role=control-plane ;; esac
    else
        case $out in *NotFound* | *"not found"*) echo node=no ;; *) echo node=unknown ;; esac
    fi
fi
