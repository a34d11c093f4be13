# Prints the newest revision of the Helm release $1 in the namespace $2 as JSON.
export KUBECONFIG=/etc/kubernetes/admin.conf
helm history "$1" --namespace "$2" --max 1 -o json
