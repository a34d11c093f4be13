# Uploads the kubeadm configuration $1 to the cluster. With $2 = yes it updates CoreDNS first, because the uploaded
# configuration marks the step as done. $3 is "all", or "kubeadm" to omit the configuration of the kubelets.
export KUBECONFIG=/etc/kubernetes/admin.conf
if [ "$2" = yes ]; then kubeadm init phase addon coredns --config "$1" || exit; fi
kubeadm init phase upload-config "$3" --config "$1"
