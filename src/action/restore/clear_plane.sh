# Removes the control plane from this host, and keeps its other pods with their volumes and their network. They run without
# the kubelet until kubeadm starts it again. The arguments and the output are those of action/reset/reset.sh.
# The command of an interrupted operation may still run, and must end first.
mkdir -p /run/provision && exec 9>/run/provision/clear.lock || exit 1
flock -w 200 9 || { echo 'another run is still clearing this host: wait until it has ended' >&2; exit 1; }
spare "$keeps"
with_own no_mounts /var/lib/etcd /etc/kubernetes && no_mounts /var/lib/kubelet/pki || exit 1
systemctl stop provision-kubeadm-init.service provision-kubeadm-join.service 2>/dev/null
systemctl stop kubelet.service 2>/dev/null
rm -f /run/provision/provision-kubeadm-*

# Containers continue to run without containerd. The pods of the endpoint restart too, because they mount the old credentials.
systemctl start containerd || exit 1
tries=0
while ids=$(running control-plane) || exit 1; [ -n "$ids" ]; do
    tries=$((tries + 1))
    [ $tries -le 60 ] || { echo "these containers do not end:" $ids >&2; exit 1; }
    for id in $ids; do timeout 10 ctr -n k8s.io tasks kill -a -s KILL "$id" 2>/dev/null; done
    sleep 0.5
done

with_own remove_tree /etc/kubernetes/manifests && set_aside "$aside" || exit 1
with_own all_but_ca /etc/kubernetes /var/lib/etcd || exit 1
for name in pki config.yaml instance-config.yaml kubeadm-flags.env; do remove_tree /var/lib/kubelet/$name || exit 1; done
rm -f /etc/provision/joined
with_own remove_tree /etc/kubernetes/pki || exit 1
remove_empty /etc/kubernetes/pki/etcd /etc/kubernetes/pki /etc/kubernetes/tmp /var/lib/etcd
