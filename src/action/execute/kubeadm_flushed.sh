# Replaces the command by a function that also writes its files to disk. The program does not do that, so a power loss
# could leave empty certificates and manifests on a node whose change is recorded as complete.
kubeadm() {
    command kubeadm "$@" || return
    for _f in /etc/kubernetes/* /etc/kubernetes/manifests/* /etc/kubernetes/pki/* /etc/kubernetes/pki/etcd/* \
        /var/lib/kubelet/*.yaml /var/lib/kubelet/*.env /var/lib/kubelet/pki/*; do
        # The kubelet may remove a file meanwhile.
        [ ! -f "$_f" ] || sync -- "$_f" || [ ! -e "$_f" ] || return 1
    done
}
