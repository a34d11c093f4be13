# Prints the list of all nodes as JSON, or with $1 a list of the node of this name.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s get nodes ${1:+--field-selector "metadata.name=$1"} -o json
