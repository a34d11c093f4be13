# mounts_in PATH: prints the mount points at and below PATH, the deepest first, escaped as in /proc/self/mountinfo.
mounts_in() (
    export LC_ALL=C
    all=$(cut -d' ' -f5 /proc/self/mountinfo) && [ -n "$all" ] && real=$(readlink -f -- "$1") &&
        real=$(printf '%s\n' "${real%/}" | sed -e :a -e '$!{N;ba' -e '}' -e 's/\\/\\134/g; s/ /\\040/g; s/\t/\\011/g; s/\n/\\012/g') ||
        { echo "failed to list the mounts below $1" >&2; exit 1; }
    printf '%s\n' "$all" | while IFS= read -r m; do case $m/ in "$real"/*) printf '%s\n' "$m" ;; esac; done | sort -r
)
# unescaped MOUNT: prints a line of mounts_in as a path, and a slash, which protects a line break at its end.
unescaped() { printf '%b/' "$(printf '%s\n' "$1" | LC_ALL=C sed 's/\\/\\0/g')"; }
# no_mounts PATH...: fails, and names the mounts, when a path is or contains a mount point. A link contains none.
no_mounts() (
    for path; do
        [ -e "$path" ] && [ ! -L "$path" ] || continue
        found=$(mounts_in "$path") || exit 1
        [ -n "$found" ] || continue
        printf '%s\n' "$found" | head -n 10 | while IFS= read -r m; do
            m=$(unescaped "$m")
            printf '%s is still mounted\n' "${m%/}"
        done >&2
        echo "$path was not removed: unmount these paths with umount, and run the same command again" >&2
        exit 1
    done
)
# own_names DIR: for a directory that the site may use too, sets `own` to the patterns of the entries that provision, kubeadm
# and their programs write there. Fails for any other directory.
own_names() {
    case $1 in
    /etc/kubernetes) own='manifests admin.conf super-admin.conf kubelet.conf bootstrap-kubelet.conf controller-manager.conf
        scheduler.conf tmp pki' ;;
    /etc/kubernetes/manifests) own='etcd.yaml kube-apiserver.yaml kube-controller-manager.yaml kube-scheduler.yaml .kubelet-keep' ;;
    /etc/kubernetes/pki) own='etcd rotation-* sa.key sa.pub apiserver.crt apiserver.key apiserver-etcd-client.crt
        apiserver-etcd-client.key apiserver-kubelet-client.crt apiserver-kubelet-client.key front-proxy-ca.crt front-proxy-ca.key
        front-proxy-client.crt front-proxy-client.key kubelet.crt kubelet.key ca.key ca.crt' ;;
    /etc/kubernetes/pki/etcd) own='ca.crt ca.key server.crt server.key peer.crt peer.key healthcheck-client.crt healthcheck-client.key' ;;
    /etc/kubernetes/tmp) own='kubeadm-*' ;;
    /opt/cni/bin) own='bandwidth bridge dhcp dummy firewall host-device host-local ipvlan loopback macvlan portmap ptp sbr static
        tap tuning vlan vrf LICENSE README.md' ;;
    /var/lib/cni) own='networks results cache' ;;
    /var/lib/containerd) own='io.containerd.* tmpmounts' ;;
    /var/lib/etcd | /var/lib/private/provision-etcd) own='member member.partial' ;;
    /var/lib/kubelet) own='pki pods plugins plugins_registry device-plugins pod-resources pods-api checkpoints image_manager config.yaml
        instance-config.yaml kubeadm-flags.env *_manager_state *_pods_state graceful_node_shutdown_state .kubelet-keep' ;;
    /var/log/containers) own='*_*_*-????????????????????????????????????????????????????????????????.log' ;;
    # The UID of a static pod is a hash.
    /var/log/pods) own='*_*_????????-????-????-????-???????????? *_*_????????????????????????????????' ;;
    *) return 1 ;;
    esac
    own=".*.provision-?????? $own"
}
# may_remove PATH: fails when PATH is or contains a directory of own_names, or is in an entry that own_names does not list.
may_remove() (
    set -f
    path=${1%/}
    case $path/ in / | /etc/ | /opt/ | /opt/cni/ | /var/ | /var/lib/ | /var/lib/private/ | /var/log/ | */../* | */./* | *//*) exit 1 ;; esac
    ! own_names "$path" || exit 1
    until own_names "${path%/*}"; do
        case $path in */*) path=${path%/*} ;; *) exit 0 ;; esac
    done
    # shellcheck disable=SC2254 # The names are patterns.
    for name in $own; do case ${path##*/} in $name) exit 0 ;; esac; done
    exit 1
)
# remove_tree PATH...: removes absolute paths with their content, or none of them when one has a mount or may be the site's.
remove_tree() (
    for path; do may_remove "$path" || { echo "$path was not removed: it may hold files of the site" >&2; exit 1; }; done
    remove_planned "$@"
)
# remove_planned PATH...: like remove_tree, for the paths that the plan shows.
remove_planned() (
    no_mounts "$@" || exit 1
    for path; do
        [ -d "$path" ] && [ ! -L "$path" ] || { rm -f -- "$path" || exit 1; continue; }
        # -xdev does not notice a bind mount of the same file system. It is for a mount that appears after the check.
        find "$path" -xdev ! -type d -exec rm -f -- {} + && find "$path" -xdev -depth -type d -exec rmdir -- {} + || exit 1
    done
)
