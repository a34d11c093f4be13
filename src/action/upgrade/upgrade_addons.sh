# Upgrades the add-ons that the cluster has, and waits for their pods.
# $1 the kubeadm configuration, $2 "yes" for kube-proxy, $3 "yes" for CoreDNS, $4 the timeout for each in seconds,
# $5 the skipped nodes.
export KUBECONFIG=/etc/kubernetes/admin.conf
addon() { # PHASE OBJECT SECONDS
    n=$(kube -n kube-system get "$2" --ignore-not-found -o name) || exit 1
    [ -n "$n" ] || return 0
    kubeadm init phase addon "$1" --config "$config" || exit 1
    case $2 in
    daemonset/*) roll kube-system "${2#*/}" "$skipped" "$3" ;;
    *) kubectl -n kube-system rollout status "$2" --timeout="$3s" ;;
    esac || exit 1
}
config=$1 skipped=$5
[ "$2" != yes ] || addon kube-proxy daemonset/kube-proxy "$4"
[ "$3" != yes ] || addon coredns deployment/coredns "$4"
