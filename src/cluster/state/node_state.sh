# Prints the cluster of this host and whether its membership is complete, as key=value lines.
export PATH=$PATH:/usr/local/bin
yes_no() { if "$@"; then echo yes; else echo no; fi; }
echo "kubelet_conf=$(yes_no test -s /etc/kubernetes/kubelet.conf)"
echo "bootstrap_conf=$(yes_no test -s /etc/kubernetes/bootstrap-kubelet.conf)"
echo "admin_conf=$(yes_no test -s /etc/kubernetes/admin.conf)"
echo "etcd_data=$(yes_no test -d /var/lib/etcd/member)"
manifests=
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    [ -s "/etc/kubernetes/manifests/$c.yaml" ] && manifests="$manifests$c,"
done
echo "manifests=$manifests"
if [ -s /etc/kubernetes/pki/ca.crt ]; then echo "ca=$(base64 </etc/kubernetes/pki/ca.crt | tr -d '\n')"; fi
for d in /etc/kubernetes/pki/rotation-*; do
    if [ -d "$d" ]; then echo "rotation=${d##*/rotation-}"; fi
done
if [ -e /etc/provision/restoring ]; then echo restoring=yes; fi
if [ -e /etc/provision/renewing ]; then echo renewing=yes; fi
if [ -e /etc/provision/stopped ]; then echo stopped=yes; fi
[ -s /etc/provision/cluster ] && echo "claim=$(cat /etc/provision/cluster)"
[ -s /etc/provision/bundle ] && echo "bundle=$(cat /etc/provision/bundle)"
echo "joined=$(yes_no test -s /etc/provision/joined)"
for u in provision-kubeadm-init provision-kubeadm-join; do
    case $(systemctl is-active "$u.service" 2>/dev/null) in active | activating) echo "running=$u" ;; esac
done
case $(systemctl is-active provision-kubeadm-upgrade.service 2>/dev/null) in active | activating) echo upgrading=yes ;; esac
if [ -s /etc/kubernetes/kubelet.conf ] && command -v kubectl >/dev/null; then
    # kubectl repeats its discovery when the API hangs, so the limit is that of three requests.
    if out=$(timeout 25 kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout=8s get node "$1" -o 'jsonpath={.metadata.labels}' 2>&1); then
        echo node=yes
        case $out in *node-role.kubernetes.io/control-plane* | *node-role.kubernetes.io/master*) echo role=control-plane ;; esac
    else
        case $out in *NotFound* | *"not found"*) echo node=no ;; *) echo node=unknown ;; esac
    fi
fi
