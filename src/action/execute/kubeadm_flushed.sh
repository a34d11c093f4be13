# Replaces the command by a function that also writes its files to disk. The program does not do that, so a power loss
# could leave empty certificates and manifests on a node whose change is recorded as complete.
kubeadm() {
    command kubeadm "$@" || return
    set --
    for _f in /etc/kubernetes/* /etc/kubernetes/manifests/* /etc/kubernetes/pki/* /etc/kubernetes/pki/etcd/* \
        /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env /var/lib/kubelet/pki/*; do
        [ ! -f "$_f" ] || set -- "$@" "$_f"
    done
    [ $# = 0 ] || sync -- "$@"
}
