# Runs $1, the command of a hook in the inventory. $2 the node, $3 the version of Kubernetes.
export PROVISION_NODE="$2" PROVISION_KUBERNETES="$3"
exec sh -c "$1" </dev/null
