# Prints the configuration that the kubelet of the node $1 uses, with defaults and arguments.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=8s get --raw "/api/v1/nodes/$1/proxy/configz"
