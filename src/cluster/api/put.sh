# Replaces the object at the path $1 by the one on standard input. $2 describes the change for the journal.
export PATH=$PATH:/usr/local/bin
kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s replace --validate=false --raw "$1" -f - >/dev/null
