# Uninstalls everything that provision installed on this host. Runs after reset.sh.
# It removes `units`, `files` and `dirs`, except the paths of the site in `keeps`. `selinux` is the mode in the inventory.
spare "$keeps"
for u in $units; do systemctl disable --now "$u" >/dev/null 2>&1; done
# Firewall rules that were not confirmed have a timer in place of the unit.
systemctl stop 'provision-firewall-undo-*' >/dev/null 2>&1
nft delete table inet provision >/dev/null 2>&1
[ ! -e /usr/local/bin/provision-network ] || sh /usr/local/bin/provision-network remove 2>/dev/null
remove_added '' '' || exit 1
# When the data of containerd stays, another runtime uses it, and its containers keep their shims, mounts and interfaces.
case " $dirs " in *' /var/lib/containerd '*) shared= ;; *) shared=yes ;; esac
# Another runtime may create chains with these prefixes at any time.
remove_chains "$own_chains" || [ -n "$shared" ] || exit 1
remove_routes '' $own_protocol || exit 1
remove_commented_rules "$dns_cache_comment" || exit 1
remove_nft_tables kube-proxy || exit 1
# containerd's shims outlive it by design.
[ -n "$shared" ] || for p in $(ps -eo pid=,comm= | grep ' containerd-shim' | sed 's/^ *//' | cut -d' ' -f1); do kill -9 "$p" 2>/dev/null; done
sleep 0.3
[ -n "$shared" ] || with_content unmount_below /run/containerd /var/lib/containerd || exit 1
with_content unmount_below /var/lib/kubelet && with_content no_mounts $dirs || exit 1
unbind /var/lib/kubelet
remove_links "$own_links" || exit 1
if [ -s /var/lib/provision/sysctl.before ]; then
    while IFS='=' read -r k v; do
        # A container has its own network. It shares the rest of the kernel, possibly with other nodes.
        [ ! -e /run/systemd/container ] || [ "${k%%.*}" = net ] || continue
        printf %s "$v" >"/proc/sys/$(printf %s "$k" | tr ./ /.)" 2>/dev/null
    done </var/lib/provision/sysctl.before
fi
restore_fstab && remove_blocks /etc/hosts || exit 1
restore_selinux "$selinux"
# Temporary files of an interrupted installation.
grep -qsx '# provision' /usr/sbin/policy-rc.d && rm -f /usr/sbin/policy-rc.d
rm -f /etc/provision/restoring
# The socket on which containerd 2 waits for plugins (NRI).
rm -f /run/nri/nri.sock
rm -f /var/lib/apt/lists/*_var_lib_provision_repo_deb_*
for f in $files; do ! is_own_file "$f" || rm -f -- "$f" || exit 1; done
# Temporary files of an interrupted copy.
find /etc /usr/local /opt/cni /opt/containerd -xdev -type f -name '.*.provision-??????' -exec rm -f {} + 2>/dev/null
for f in /etc/containerd/certs.d/*/hosts.toml; do
    head -n 1 "$f" 2>/dev/null | grep -q '^# Written by provision' && rm -f -- "$f" && rmdir "${f%/*}" 2>/dev/null
done
if systemctl -q is-active fapolicyd; then timeout 30 fapolicyd-cli --update >/dev/null 2>&1; fi
systemctl daemon-reload
systemctl reset-failed >/dev/null 2>&1
# This is the last change that matters: with empty directories, the next run takes the host as reset.
with_content remove_planned $dirs || exit 1
remove_empty $dirs
# Directories that other software may use are removed only when they are empty.
for d in /etc/systemd/system/kubelet.service.d /etc/systemd/networkd.conf.d /etc/kubernetes/manifests /etc/kubernetes /etc/cni/net.d /etc/cni /opt/cni/bin /opt/cni \
    /etc/systemd/system/containerd.service.d \
    /etc/containerd/certs.d /etc/containerd /etc/modules-load.d /etc/provision /opt/containerd/bin /opt/containerd/lib \
    /opt/containerd /usr/libexec/kubernetes/kubelet-plugins/volume/exec /usr/libexec/kubernetes/kubelet-plugins/volume \
    /usr/libexec/kubernetes/kubelet-plugins /usr/libexec/kubernetes /lib/modules /run/netns /run/nri; do remove_empty "$d"; done
for f in /etc/kubernetes/* /opt/cni/bin/* /var/lib/kubelet/* /var/lib/etcd/*; do
    [ "${f##*/}" = lost+found ] || ! is_present "$f" || printf 'stays %s\n' "$f"
done
exit 0
