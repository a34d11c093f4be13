# Prints the health of the kubelet of the node $1, through the API server.
export PATH=$PATH:/usr/local/bin
api_get /etc/kubernetes/admin.conf 8 "/api/v1/nodes/$1/proxy/healthz"
