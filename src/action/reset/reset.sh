# Removes what kubeadm created on this host, if anything. Keeps containerd, the binaries, the unit files, and every
# entry that own_names does not list.
# With `aside`, a directory that only root can read, the data of etcd and the certificates are moved there, and "kept" is
# printed. `keeps` has the paths of the site that stay.
# The command of an interrupted operation may still run, and must end first.
mkdir -p /run/provision && exec 9>/run/provision/clear.lock || exit 1
flock -w 200 9 || { echo 'another run is still clearing this host: wait until it has ended' >&2; exit 1; }
spare "$keeps"
# Nothing below unmounts these, so such a mount is reported while the node still runs.
with_own no_mounts /var/lib/etcd /etc/kubernetes/pki || exit 1
systemctl stop provision-kubeadm-init.service provision-kubeadm-join.service 2>/dev/null
systemctl stop kubelet.service 2>/dev/null
rm -f /run/provision/provision-kubeadm-*
# The static pods of provision stay on disk, but must not start before kubeadm starts the kubelet again.
# Not `ctr version`: it fails when a power loss has emptied the file with the id of containerd.
if command -v ctr >/dev/null 2>&1 && timeout 10 ctr -n k8s.io namespaces ls >/dev/null 2>&1; then
    # A start of ctr for each container is slow on a full node. The loops below handle only what these two leave.
    # shellcheck disable=SC2046 # Lists of ids.
    {
        timeout 30 ctr -n k8s.io tasks rm -f $(ctr -n k8s.io tasks ls -q)
        timeout 30 ctr -n k8s.io containers rm $(ctr -n k8s.io containers ls -q)
    } >/dev/null 2>&1
    for i in 1 2 3; do
        tasks=$(ctr -n k8s.io tasks ls -q 2>/dev/null)
        [ -z "$tasks" ] && break
        for t in $tasks; do timeout 10 ctr -n k8s.io tasks kill -s KILL "$t" >/dev/null 2>&1; done
        sleep 0.5
        for t in $tasks; do timeout 10 ctr -n k8s.io tasks rm -f "$t" >/dev/null 2>&1; done
    done
    for c in $(ctr -n k8s.io containers ls -q 2>/dev/null); do timeout 10 ctr -n k8s.io containers rm "$c" >/dev/null 2>&1; done
    for s in $(ctr -n k8s.io snapshots ls 2>/dev/null | tail -n +2 | grep ' Active ' | cut -d' ' -f1); do ctr -n k8s.io snapshots rm "$s" >/dev/null 2>&1; done
    # The CRI plugin of containerd caches its containers. It would report deleted ones to the next kubelet, which could
    # never terminate their pods.
    systemctl -q is-active containerd && systemctl restart containerd
    for i in $(seq 20); do timeout 10 ctr -n k8s.io namespaces ls >/dev/null 2>&1 && break; sleep 0.5; done
fi
set -- /etc/kubernetes /var/lib/kubelet /var/lib/etcd /var/lib/cni /var/log/pods /var/log/containers
with_own unmount_below /var/lib/kubelet && with_own no_mounts "$@" || exit 1
# Podman and CRI-O give their namespaces the same names. Those have processes outside the cgroups of pods.
# shellcheck disable=SC2046 # A list of paths below /proc.
in_use=" $(stat -Lc %i $(grep -L kubepods /proc/[0-9]*/cgroup 2>/dev/null | sed 's|cgroup$|ns/net|') 2>/dev/null | tr '\n' ' ')"
grep -o ' /run/netns/cni-[^ ]*' /proc/mounts | sort -r | while read -r m; do
    case $in_use in *" $(stat -Lc %i "$m") "*) continue ;; esac
    umount -l "$m" 2>/dev/null
    rm -f "$m"
done
with_own remove_tree /etc/kubernetes/manifests || exit 1
[ -z "$aside" ] || set_aside "$aside" || exit 1
with_own all_but_ca "$@" || exit 1
rm -f /etc/provision/joined
# The interface of a pod that is no port of this bridge disappears with the pod's namespace.
for i in $(ip -o link show master cni0 2>/dev/null | grep -o ' veth[0-9a-f]*@' | tr -d @) cni0; do ip link del "$i" 2>/dev/null; done
with_own remove_tree /etc/kubernetes/pki || exit 1
remove_empty /etc/kubernetes/pki/etcd /etc/kubernetes/pki /etc/kubernetes/tmp /var/lib/kubelet /var/lib/etcd /var/log/pods /var/log/containers
