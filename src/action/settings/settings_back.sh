# Restores the manifests and the certificate of a control plane from $1. Prints "etcd stays" when it does not restore etcd.
pki=/etc/kubernetes/pki manifests=/etc/kubernetes/manifests
umask 077
image() { sed -n 's/^ *image: *//p' "$1"; }
minor() { image "$1" | sed -n 's/.*:v\{0,1\}\([0-9][0-9]*\.[0-9][0-9]*\)\..*/\1/p'; }
# Whether the data is as the previous etcd has left it.
is_untouched() {
    data=$(sed -n 's/^ *- --data-dir=//p' "$manifests/etcd.yaml")
    [ -n "$data" ] && [ -e "$1/etcd.stopped" ] && newer=$(find "$data/member" -newer "$1/etcd.stopped") && [ -z "$newer" ]
}
# Another minor version of etcd may change the format of the data, and there is no copy of it.
may_restore_etcd() {
    [ "$(image "$1/etcd.yaml")" != "$(image "$manifests/etcd.yaml")" ] || return 0
    previous=$(minor "$1/etcd.yaml")
    [ -z "$previous" ] || [ "$previous" != "$(minor "$manifests/etcd.yaml")" ] || return 0
    is_untouched "$1" && end etcd 30 && is_untouched "$1"
}
# While no API server answers, a kubelet that runs does not start a static pod again that it has ended before. One that
# has just started does.
trap 'systemctl start kubelet' EXIT
trap 'exit 1' HUP INT TERM
systemctl stop kubelet || exit 1
for f in apiserver.key apiserver.crt; do
    if [ -e "$1/$f" ]; then put "$1/$f" "$pki/$f" || exit 1; fi
done
# The directory may have the config.yaml of the kubelet too.
for f in "$1/etcd.yaml" "$1"/kube-*.yaml; do
    [ -e "$f" ] || continue
    name=${f##*/}
    [ "$name" != etcd.yaml ] || may_restore_etcd "$1" || { echo "etcd stays"; continue; }
    put "$f" "$manifests/$name" || exit 1
    for c in $(with_controllers "${name%.yaml}"); do end "$c" 30; done
done
