# A directory of data may be a mount point, or a link to another disk. Only its content is ours then.
# with_content FUNCTION DIR...: calls FUNCTION with the entries of each directory that are ours.
with_content() (
    call=$1; shift
    for dir; do
        names='* .[!.]* ..?*'
        if [ -L "$dir" ]; then
            real=$(readlink -f -- "$dir")
            # A target that is not named after its purpose, such as /data, may hold the files of others too.
            case ${dir##*/}:${real##*/} in
            kubelet:*kubelet* | etcd:*etcd* | containerd:*containerd*) ;;
            kubelet:*) names='pki pods plugins plugins_registry device-plugins pod-resources config.yaml instance-config.yaml
                kubeadm-flags.env *_manager_state *_pods_state' ;;
            etcd:*) names='member member.partial' ;;
            containerd:*) names='io.containerd.* tmpmounts' ;;
            pki:*) names='ca.* sa.* apiserver*.crt apiserver*.key front-proxy-* etcd rotation-*' ;;
            pods:*) names='*_*_*-*-*-*-*' ;;
            # Of any other directory, only the link is ours.
            *) "$call" "$dir" || exit 1; continue ;;
            esac
        fi
        [ -d "$dir" ] || continue
        cd -- "$dir" || exit 1
        set --
        for name in $names; do [ "$name" = lost+found ] || set -- "$@" "$dir/$name"; done
        "$call" "$@" || exit 1
    done
)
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
# clear_dirs DIR...: empties the directories, and removes those that are neither mount points nor links.
clear_dirs() (
    with_content no_mounts "$@" && with_content remove_tree "$@" || exit 1
    rmdir -- "$@" 2>/dev/null
    exit 0
)
