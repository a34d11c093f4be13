# Backs up the current binaries and the configuration of the kubelet for a rollback.
# $1 the content store, $2 the list to write (digest, mode and path of each file), $3 "runtime" to include containerd,
# runc and their configuration.
umask 077
mkdir -p "$1" "$(dirname "$2")" || exit 1
remove_partial "$2"
list=$(beside "$2") || exit 1
runtime=
[ "$3" != runtime ] || runtime="/usr/local/bin/containerd /usr/local/bin/containerd-shim-runc-v2 /usr/local/bin/ctr /usr/local/sbin/runc /etc/containerd/config.toml /etc/systemd/system/containerd.service"
for f in $runtime /usr/local/bin/kubeadm /usr/local/bin/kubelet /usr/local/bin/kubectl /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env; do
    [ -f "$f" ] || continue
    h=$(sha256 "$f") || exit 1
    # A comparison is several times faster than a second digest, but a minimal system has no cmp.
    if ! cmp -s "$f" "$1/$h" 2>/dev/null && [ "$(sha256 "$1/$h" 2>/dev/null)" != "$h" ]; then
        put "$f" "$1/$h" 600 || exit 1
    fi
    echo "$h $(stat -c %a "$f") $f" >>"$list"
done
sync "$list" && mv -fT "$list" "$2"
