# Prints the name of the namespace $1 if it exists.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s get namespace "$1" --ignore-not-found -o name
