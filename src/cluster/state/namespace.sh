# Prints the name of the namespace $1 if it exists, and is not being deleted.
export PATH=$PATH:/usr/local/bin
phase=$(kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s get namespace "$1" --ignore-not-found \
    -o 'jsonpath={.status.phase}') || exit
case $phase in '' | Terminating) ;; *) echo "namespace/$1" ;; esac
