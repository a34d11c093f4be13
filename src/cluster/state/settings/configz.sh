# Prints the configuration that the kubelet of the node $1 uses, with defaults and arguments.
api_get /etc/kubernetes/admin.conf 8 "/api/v1/nodes/$1/proxy/configz"
