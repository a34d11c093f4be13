# Prints the PodDisruptionBudgets and the pods as two lines of JSON. They are long in a large cluster, so they are read
# only for an upgrade: when a node does not have version $1.
export PATH=$PATH:/usr/local/bin
[ ! -e "${API_FAILED:-}" ] || { echo 'the API did not list the nodes' >&2; exit 1; }
k="kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s get"
versions=$($k nodes -o 'jsonpath={range .items[*]}{.status.nodeInfo.kubeletVersion}{"\n"}{end}') || exit 1
printf '%s\n' "$versions" | sed 's/+.*//' | grep -qvxF "$1" || exit 0
budgets=$($k poddisruptionbudgets --all-namespaces -o json) && pods=$($k pods --all-namespaces -o json) || exit 1
printf %s "$budgets" | tr -d '\n'; echo
printf %s "$pods" | tr -d '\n'; echo
