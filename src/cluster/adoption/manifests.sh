# Prints the static pods that kubeadm creates from the configuration $1, with etcd when $2 is "yes". Further arguments are
# the name and the content of each patch. kubeadm writes only to file systems in memory that no other process has.
m=/etc/kubernetes/manifests
# shellcheck disable=SC2016 # The inner shell expands them.
unshare -m sh -c '
    m=$1 config=$2 etcd=$3
    shift 3
    mount --make-rprivate / && mount -t tmpfs none "$m" && mount -t tmpfs none /var/lib && mkdir "$m/patches" || exit 1
    printf %s "$config" >"$m/config" || exit 1
    while [ $# -gt 1 ]; do printf %s "$2" >"$m/patches/$1" && shift 2 || exit 1; done
    kubeadm init phase control-plane all --config "$m/config" >&2 || exit 1
    [ "$etcd" != yes ] || kubeadm init phase etcd local --config "$m/config" >&2 || exit 1
    for f in "$m"/*.yaml; do echo "pod.$(basename "$f" .yaml)=$(base64 -w0 <"$f")"; done
' sh $m "$@"
