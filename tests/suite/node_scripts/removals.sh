#!/bin/sh
# Plants what a site may have in and around the directories of provision, and runs each script that removes something.
# Runs on the node of reset.sh. $DIRS and $FILES are those of the plan of a reset, and $KEEPS what it keeps.
set +x
[ -d /scripts ] || { echo 'this is only for the node of reset.sh' >&2; exit 1; }
state=/var/lib/provision store=/var/lib/provision/blobs/sha256
write() { for path; do mkdir -p "${path%/*}" && echo x >"$path"; done; }

# The programs that remove write to /removed, which shows that a case got that far.
stub() { printf '#!/bin/sh\n%s\n' "$2" >"/usr/local/sbin/$1" && chmod +x "/usr/local/sbin/$1"; }
stub rm "echo rm >>/removed; exec $(command -v rm) \"\$@\""
stub nft "case \$1 in delete) echo nft >>/removed ;; esac; exec $(command -v nft) \"\$@\""
stub systemd-run 'while [ "$1" != sh ]; do shift; done; case $3 in nft*) exec "$@" ;; esac; exit 1'
stub systemctl '[ "$1 $2 $3" != "-q is-active provision-relay.service" ]'
stub kubectl 'case $* in *" lease "*) echo 2999-01-01T00:00:00Z ;; esac'
for program in etcdctl etcdutl helm sleep dnf restorecon; do stub $program ''; done
ln -s /proc/self/fd/0 /dev/stdin
hash -r

plant() {
    shared='/etc /etc/kubernetes /etc/kubernetes/manifests /etc/kubernetes/pki /etc/kubernetes/pki/etcd /etc/kubernetes/tmp
        /etc/cni/net.d /etc/containerd /etc/containerd/certs.d/site.test /etc/systemd/system/kubelet.service.d /opt/cni/bin
        /usr/local/bin /var/lib /var/lib/etcd /var/lib/private /var/lib/provision-backups /var/lib/kubelet/seccomp /var/log/pods
        /var/log/containers /var/log/kubernetes/audit /run /run/netns'
    for dir in $DIRS /var/lib/etcd; do shared="$shared $dir-site"; done
    write /data/linked/file
    for dir in $shared $DIRS; do
        for name in site.conf site.crt site.key site.yaml .site 'site dir/file' a_b_c; do write "$dir/$name" && echo "$dir/$name"; done
        ln -sfn /data/linked "$dir/site-link" && echo "$dir/site-link/file"
    done
    for dir in $shared; do volume "$dir/site-mount" && echo "$dir/site-mount/file"; done
    # The names are ours in other clusters.
    for path in /var/lib/kubelet/config.json /etc/kubernetes/manifests/kube-vip.yaml /etc/containerd/certs.d/site.test/hosts.toml \
        /data/linked/file /data/volume/file $SITE_ETCD; do [ -e "$path" ] || write "$path"; echo "$path"; done
}
plant_network() {
    ip link add site0 type bridge && ip link set site0 up && ip link add veth0 type veth peer name veth1a2b3c4d
    ip route add 192.0.2.0/25 dev site0 proto static && ip route add default dev site0 table 7 && ip rule add fwmark 7 table 7
    iptables-legacy -N SITE && iptables-legacy -A INPUT -j SITE && iptables-legacy -A INPUT -m comment --comment '-j KUBE-A' -j ACCEPT
    nft add table inet site
    # A container of Podman.
    unshare --net /usr/bin/sleep 600 &
    while [ "$(readlink /proc/$!/ns/net)" = "$(readlink /proc/self/ns/net)" ]; do :; done
    touch /run/netns/cni-site && /usr/bin/mount --bind /proc/$!/ns/net /run/netns/cni-site
}
network() {
    ip -o link show | cut -d' ' -f2 | grep -v cni0; ip route show table all | grep site0 | grep -v -e fe80 -e ff00; ip rule
    iptables-legacy -S | grep -v -e '-[Nj] KUBE-A$'; nft list tables | grep site; grep -o /run/netns/cni-site /proc/mounts
}
# is_named PATH: whether the plan of a reset shows that the path is removed.
is_named() {
    case $1 in /etc/kubernetes/* | /opt/cni/bin/* | /var/lib/kubelet/seccomp/* | /var/lib/kubelet/config.json) return 1 ;; esac
    for dir in $DIRS; do case $1 in "$dir"/*) return 0 ;; esac; done
    return 1
}
# covers SCRIPT ARGUMENT...: runs the script, whether it fails or not. It must remove something, and nothing that was planted.
covers() {
    : >/removed
    run "$@" >/printed 2>&1 </input || :
    [ -s /removed ] || { echo "$1 removed nothing, so this case proves nothing: $(cat /printed)" >&2; exit 1; }
    while IFS= read -r path; do
        [ -s "$path" ] || { [ "$1" = uninstall ] && is_named "$path"; } || echo "$1 removed $path"
    done </planted >/lost
    [ "$(network)" = "$network" ] || echo "$1 changed the network: $(network)" >>/lost
    [ ! -s /lost ] || { head -n 20 /lost >&2; exit 1; }
    echo "$1" >>/covered
    : >/input
}
# Prints the path of a blob. With `damaged`, its content has another digest.
blob() { hex=$(echo x | sha256sum | cut -c1-64) && write "$store/$hex" && { [ -z "$1" ] || echo y >"$store/$hex"; } && echo "$store/$hex"; }

plant >/planted
plant_network
network=$(network)
: >/input
hex=$(basename "$(blob)") pki=/etc/kubernetes/pki
write /etc/provision/cluster /etc/kubernetes/admin.conf $pki/ca.crt $pki/ca.key $pki/apiserver.crt $pki/apiserver.key /opt/cni/bin/bridge \
    /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env /var/lib/kubelet/pki/kubelet.crt /etc/containerd/config.toml

for script in definitions dry-run release; do covers $script "$(blob)" "$hex" web shop; done
covers manifest "$(blob damaged)" "$hex"
covers keep-objects provision-release-shop.web
covers uninstall-release release=web namespace=shop seconds=1
covers fsync /var/lib/etcd
covers encrypted-objects secrets k8s check
covers install "$(blob damaged)" "$hex" /usr/local/bin/kubelet 0755
covers unpack "$(blob)" "$hex"
write $state/import/"$hex"/index.json
covers import r.test/a:1 "$hex" 2 type "$(blob damaged)"
for script in make-keys sign-certificates; do covers $script "$(blob)" $state/pki remove sign; done
for script in packages-deb packages-rpm; do
    write $state/repo/deb/pool/old && : >$state/repo/deb/list
    covers $script $store $state/repo/deb '' missing
done
echo ticket >/input
covers relay-start "$hex" 2 store "$(blob)" remove
covers relay-end
echo "file $(blob)" >/input
covers prune

rules() { echo 'add table inet provision; add chain inet provision v1' >/run/provision/rules && nft -f /run/provision/rules; }
rules && covers firewall-try /run/provision/rules 1
rules && covers firewall-undo
rules && covers firewall-confirm /run/provision/rules v1
covers firewall-remove
covers site-firewall ''
echo disabled >/etc/provision/selinux-before && echo SELINUX=enforcing >/etc/selinux/config
covers set-selinux ''

write /run/provision/site-file
covers place-file path=/etc/containerd/certs.d/site.test/ca.crt record=$state/site/record from=/run/provision/site-file owner=0:0 mode=0644
covers remove-placed-file path=/etc/containerd/certs.d/site.test/ca.crt record=$state/site/record
printf 'eA==\n\n\n' >/input
covers replace-endpoint-pod keepalived cp1 0 '' '' ''
write /etc/kubernetes/manifests/nginx-proxy.yml
printf 'eQ==\n\n\n' >/input
covers replace-endpoint-pod haproxy cp1 0 '' '' '' /etc/kubernetes/manifests/nginx-proxy.yml
echo '# Written by provision' >/etc/kubernetes/manifests/keepalived.yaml
ip address add 192.0.2.200/32 dev lo
covers release-address 192.0.2.200 cp1
is "$(ip -o address | grep -c 192.0.2.200)" 0

write /run/provision/settings/kubeadm.yaml /run/provision/settings/pki/old /run/provision/settings/flags
covers control-plane-settings /run/provision/settings/kubeadm.yaml yes '' $state/settings
echo '    server: https://192.0.2.1:6443' >/etc/kubernetes/kubelet.conf && echo token >/input
covers bootstrap-kubelet cp1
covers kubelet-settings cp1 /run/provision/settings/flags $state/settings ''
write $state/settings/containerd-before/config.toml
covers runtime-settings 'done' $state/settings/containerd-before
write /etc/kubernetes/manifests/kube-scheduler.yaml
stub ctr ''
covers static-pod-recreate kube-scheduler
stub ctr 'exit 1'
write $state/settings/before/config.yaml
covers kubeadm-upgrade node v1.36.2 '' '' '' all
echo "$hex 755 /usr/local/bin/kubelet" >$state/upgrade/before-v1.36.2 && blob >/dev/null
covers rollback $store $state/upgrade/before-v1.36.2

covers snapshot $state/snapshots/before-v1.36.2.db
covers etcd-snapshot $state/etcd-snapshot
covers copy-etcd-data $state/recovery "$(blob)"
covers etcd-drill $state/etcd-drill "$(blob)" "$hex"
write $state/etcd-restore/snapshot.db
write $state/etcd-restore/scratch/log
stub etcd ''
covers etcd-prove $state/etcd-restore "$hex" /registry 1000
covers etcd-stage $state/etcd-restore cp1 https://192.0.2.1:2380 "$hex"
write $state/etcd-restore/data/member/db /var/lib/private/provision-etcd/member/db
covers etcd-member-place restored=$state/etcd-restore aside=$state/before-restore-1
write $pki/rotation-kubernetes/old.key
covers remove-tree $pki/rotation-kubernetes
for path in /etc /etc/kubernetes $pki "$pki/site dir" "$pki/site dir/file" $pki/etcd/../site.key /var/lib/etcd/ /opt/cni/bin/site.conf; do
    fails 'may hold files of the site' remove-tree "$path" >/dev/null
done

covers save-runtime /etc/containerd/config.toml
covers restore-runtime /etc/containerd/config.toml
write /run/flannel/subnet.env /opt/cni/bin/flannel
covers remove-leftovers interfaces='flannel.1 site_*' chain_prefixes='FLANNEL- INP ACC' route_tables=2005 route_protocols=80 \
    mounts=/run/calico/cgroup paths='/run/flannel /opt/cni/bin/flannel'

ip link add cni0 type bridge && iptables-legacy -N KUBE-A && iptables-legacy -A INPUT -j KUBE-A
stub ctr ''
covers clear-plane aside=$state/before-restore-1 keeps="$KEEPS"
rm /usr/local/sbin/ctr /usr/local/sbin/etcd
write /etc/kubernetes/admin.conf $pki/ca.crt $pki/ca.key /var/lib/kubelet/pki/kubelet.crt
covers clear aside=$state/before-restore-1 keeps="$KEEPS"
if [ -z "$SITE_ETCD" ]; then
    write $state/etcd-restore/data/member/db
    covers etcd-place $state/etcd-restore
fi
covers clear keeps="$KEEPS"
covers uninstall files="$FILES" dirs="$DIRS" keeps="$KEEPS"
is "$(run remains files="$FILES" dirs="$DIRS" keeps="$KEEPS")" end
for path in $pki/ca.key /etc/kubernetes/admin.conf /etc/provision /opt/cni/bin/bridge /var/lib/kubelet/pki; do [ ! -e $path ]; done
while IFS= read -r path; do is_named "$path" || echo "$path"; done </planted >/rest && mv /rest /planted
write /var/lib/provision-lease/lock
covers lease /var/lib/provision-lease /etc/provision/cluster release 0 id '' 0 ''
cat /covered
