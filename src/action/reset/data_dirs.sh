# The paths that stay although they are in a directory of ours. The kubelet only reads these two.
site_paths='/var/lib/kubelet/seccomp /var/lib/kubelet/config.json'
# spare PATHS: adds to them. The tools of etcd stay with an etcd of the site.
spare() {
    site_paths="$site_paths $1"
    # The member of Kubespray or KubeKey, before its takeover.
    [ ! -e /etc/systemd/system/etcd.service ] || [ ! -e /etc/etcd.env ] || site_paths="$site_paths /usr/local/bin/etcd /etc/ssl/etcd"
    if is_of_site /usr/local/bin/etcd && [ -e /usr/local/bin/etcd ] || { is_of_site /var/lib/etcd && [ -d /var/lib/etcd/member ]; }; then
        site_paths="$site_paths /usr/local/bin/etcdctl /usr/local/bin/etcdutl"
    fi
}
# is_of_site PATH: whether PATH is one of site_paths, or is in one.
is_of_site() { for _site in $site_paths; do case $1/ in "$_site"/*) return 0 ;; esac; done; return 1; }
# is_spared PATH: whether the removal of PATH would remove something of site_paths.
is_spared() { for _site in $site_paths; do case $_site in "$1"/*) return 0 ;; esac; done; is_of_site "$1"; }
is_present() { [ -e "$1" ] || [ -L "$1" ]; }
# with_own FUNCTION DIR...: calls FUNCTION with the entries of each directory that own_names lists. It follows a link in
# place of the directory.
with_own() (
    call=$1; shift
    for dir; do
        [ -d "$dir" ] && ! is_of_site "$dir" && own_names "$dir" || continue
        cd -- "$dir" || exit 1
        set --
        for name in $own; do
            if own_names "$dir/$name"; then
                with_own "$call" "$dir/$name" || exit 1
            elif is_present "$dir/$name" && ! is_spared "$dir/$name"; then
                set -- "$@" "$dir/$name"
            fi
        done
        [ $# = 0 ] || "$call" "$@" || exit 1
    done
)
# has_one_purpose DIR: whether DIR is a plain directory, a disk of its own, or a link to or a bind mount of a directory that is
# named after it. A directory like /data may hold the files of others too.
has_one_purpose() (
    real=$(readlink -f -- "$1") && found=$(mounts_in "$1") || exit 1
    case ${real##*/} in *"${1##*/}"*) ;; *) exit 1 ;; esac
    point=$(printf '%s\n' "$found" | tail -n 1)
    [ "$(unescaped "$point")" = "$real/" ] || exit 0
    point=$point purpose=${1##*/} LC_ALL=C awk '
        $5 == ENVIRON["point"] { device = $3; root = $4; next }
        $4 == "/" { elsewhere[$3] }
        END { name = root; sub(/.*\//, "", name); exit !(index(name, ENVIRON["purpose"]) || root == "/" && !(device in elsewhere)) }
    ' /proc/self/mountinfo
)
# with_content FUNCTION DIR...: calls FUNCTION with the entries to remove from the directories that the plan shows. These
# are all entries of a directory that has one purpose, and otherwise those of with_own.
with_content() (
    call=$1; shift
    for dir; do
        # systemd makes such a link for a unit with a dynamic user.
        if [ -L "$dir" ] && ! own_names "$dir"; then "$call" "$dir" || exit 1; continue; fi
        [ -d "$dir" ] && ! is_of_site "$dir" || continue
        if [ "$dir" = /etc/kubernetes ] || [ "$dir" = /opt/cni/bin ] || ! has_one_purpose "$dir"; then
            own_names "$dir" || {
                echo "$dir is a mount of a directory that may hold other data: unmount it, and run the same command again" >&2
                exit 1
            }
            with_own "$call" "$dir" || exit 1
            continue
        fi
        cd -- "$dir" || exit 1
        set --
        for name in * .[!.]* ..?*; do
            [ "$name" = lost+found ] || ! is_present "$dir/$name" || is_spared "$dir/$name" || set -- "$@" "$dir/$name"
        done
        [ $# = 0 ] || "$call" "$@" || exit 1
    done
)
# is_own_file PATH: whether a file that the plan shows exists and is ours. A static pod of the site may have the name of ours.
is_own_file() {
    is_present "$1" && ! is_of_site "$1" || return 1
    case $1 in /etc/kubernetes/manifests/*) head -n 1 "$1" | grep -q '^# Written by provision' ;; esac
}
# unmount_below DIR...: detaches what is mounted below each directory. A mount on the directory itself is the site's.
unmount_below() (
    for dir; do
        [ -d "$dir" ] && [ ! -L "$dir" ] || continue
        found=$(mounts_in "$dir") && real=$(readlink -f -- "$dir") || exit 1
        printf '%s\n' "$found" | while IFS= read -r m; do
            m=$(unescaped "$m")
            [ "$m" = / ] || [ "$m" = "$real/" ] || timeout 20 umount -l "${m%/}" </dev/null
        done
    done
    # no_mounts reports what remains.
    exit 0
)
# unbind DIR: detaches the mounts that bind the directory onto itself with the same options. The kubelet makes one when
# the mount below is not shared. A disk, another directory or other options are the site's.
unbind() (
    while own=$(grep -E "^([^ ]+ ){4}$1 " /proc/self/mountinfo | tail -n 1) && [ -n "$own" ]; do
        set -f
        set -- "$1" $own
        dir=$1 device=$4 root=${5%/} options=$7
        # shellcheck disable=SC2046 # The fields of the mount below.
        set -- "$dir" $(grep "^$3 " /proc/self/mountinfo)
        [ "$device $root $options" = "${4:-} ${5%/}${dir#"${6%/}"} ${7:-}" ] && timeout 20 umount -l "$dir" </dev/null || exit 0
    done
)
# remove_empty DIR...: removes those that are empty, and neither mount points nor links.
remove_empty() { for _empty; do is_of_site "$_empty" || rmdir -- "$_empty" 2>/dev/null || :; done; }
