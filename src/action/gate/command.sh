# Runs $1, the command of a gate in the inventory, with the administrator's kubeconfig.
export KUBECONFIG=/etc/kubernetes/admin.conf
exec sh -c "$1" </dev/null
