# Applies a configuration to kube-proxy, and restarts its pods one after the other.
# $1 the kubeadm configuration, $2 the mark of the new pods, $3 the timeout in seconds, $4 the skipped nodes.
export KUBECONFIG=/etc/kubernetes/admin.conf
kept=/var/lib/provision/settings/kube-proxy.yaml
umask 077
mkdir -p "${kept%/*}" && echo unfinished | put /dev/stdin "$kept" 600 || exit 1
kubeadm init phase addon kube-proxy --config "$1" || exit
kubectl -n kube-system patch daemonset kube-proxy --type merge \
    -p "{\"spec\":{\"template\":{\"metadata\":{\"annotations\":{\"provision.dev/settings\":\"$2\"}}}}}" || exit
roll kube-system kube-proxy "$4" "$3"
