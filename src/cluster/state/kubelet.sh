# Prints the health of the kubelet of the node $1, through the API server.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=8s get --raw "/api/v1/nodes/$1/proxy/healthz"
