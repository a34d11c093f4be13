# Prints the answer of the API for the path $1. With --raw, kubectl needs no discovery and holds no object in its memory.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s get --raw "$1"
