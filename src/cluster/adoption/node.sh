# Prints how the kubelet, containerd and the static pods of a node of a kubeadm cluster are set up.
k=/etc/kubernetes
optional() { [ ! -e "$1" ] || cat "$1"; }
lines() { tr '\0' '\n' <"$1"; }
names() { [ ! -d "$1" ] || ls "$1"; }
echo "hostname=$(uname -n)"
echo "claim=$(optional /etc/provision/cluster)"
server=$(sed -n 's/^ *server: *//p' $k/kubelet.conf)
echo "server=$server"
server=${server#https://}
awk -v name="${server%:*}" '$1 == "127.0.0.1" { for (i = 2; i <= NF; i++) if ($i == name) print "server_is_local=yes" }' /etc/hosts
echo "api_listeners=$(ss -Hltn 'sport = :6443' | wc -l)"
# $1 and $2 are the directories of the certificates and of etcd in kubeadm's configuration.
[ "$(readlink -f "$1")" != "$(readlink -f $k/pki)" ] || echo has_pki=yes
[ "$(readlink -f "$2")" != "$(readlink -f /var/lib/etcd)" ] || echo has_etcd_dir=yes
echo "kubeadm=$(kubeadm version -o short)"
echo "runc=$(runc --version | sed -n 's/^runc version //p')"
[ ! -s $k/pki/ca.key ] || echo ca_key=yes
if [ -e $k/kubelet.env ] && [ -e $k/kubelet-config.yaml ]; then
    echo tool=Kubespray
elif grep -qs 'kubekey hosts\|lb\.kubesphere\.local' /etc/hosts || [ -d /etc/kubekey ]; then
    echo tool=KubeKey
elif [ -d /etc/kubemarine ]; then
    echo tool=KubeMarine
fi
overrides=''
for unit in containerd kubelet; do
    pid=$(systemctl show -p MainPID --value $unit)
    [ "${pid:-0}" != 0 ] || { echo "$unit.service does not run" >&2; exit 1; }
    program=$(readlink "/proc/$pid/exe")
    echo "${unit}_program=${program% (deleted)}"
    say "${unit}_command" lines "/proc/$pid/cmdline"
    say "${unit}_unit" optional "$(systemctl show -p FragmentPath --value $unit)"
    proxy=$(lines "/proc/$pid/environ" | grep -ci '^https\{0,1\}_proxy=.')
    for f in $(systemctl show -p DropInPaths --value $unit); do
        [ "${f##*/}" != 10-kubeadm.conf ] || continue
        ! grep -qE '^ *(ExecStart|KillMode) *=' "$f" || overrides="$overrides$f,"
        ! grep -qiE '_proxy=|^ *EnvironmentFile' "$f" || proxy=0
    done
    [ "$proxy" = 0 ] || echo "loses_proxy.$unit=yes"
done
echo "overrides=$overrides"
config=$(lines "/proc/$pid/cmdline" | sed -n -e 's/^--config=//p' -e '/^--config$/{n;p;}' | tail -n 1)
say kubelet_config optional "$config"
ca=$(printf '%s\n' "$out" | sed -n 's/^ *clientCAFile: *"\{0,1\}\([^"]*\).*/\1/p')
[ -z "$ca" ] || [ -e "$ca" ] || echo "lost_ca=$ca"
say kubelet_flags optional /var/lib/kubelet/kubeadm-flags.env
say containerd_default containerd config default
# The files in conf.d stay, and may differ between the nodes. The mount exists only for this command.
say containerd_config unshare -m sh -c \
    'd=/etc/containerd/conf.d; [ ! -d $d ] || mount -t tmpfs none $d && containerd config dump'
say containerd_imports names /etc/containerd/conf.d
say networks names /etc/cni/net.d
say certificate optional $k/pki/apiserver.crt
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    [ ! -e $k/manifests/$c.yaml ] || say "pod.$c" cat $k/manifests/$c.yaml
done
say manifests names $k/manifests
