# A kubelet of another minor version takes the static pods for those of another manifest, and kills them within seconds.
# Their API server would be back before the load balancers have noticed, and answer 403 until it has read the roles. So
# they end in order first. The kubelet is started again also when this fails.
end_static_pods_before_new_kubelet() {
    [ -e /etc/kubernetes/manifests/kube-apiserver.yaml ] || return 0
    pid=$(systemctl show --property MainPID --value kubelet.service) || return 0
    before=$("/proc/$pid/exe" --version 2>/dev/null) && after=$(kubelet --version) || return 0
    [ "$(echo "$before" | cut -d. -f2)" != "$(echo "$after" | cut -d. -f2)" ] || return 0

    trap 'systemctl start kubelet' EXIT
    trap 'exit 1' HUP INT TERM PIPE
    systemctl stop kubelet || exit 1
    for c in $(with_controllers kube-apiserver etcd); do end "$c" 15; done
}
