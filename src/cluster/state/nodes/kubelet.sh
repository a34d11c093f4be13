# Prints the health of the kubelet of the node $1, through the API server.
api_get /etc/kubernetes/admin.conf 8 "/api/v1/nodes/$1/proxy/healthz"
