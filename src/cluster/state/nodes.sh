# Prints the list of all nodes as JSON, or with $1 a list of the node of this name.
export PATH=$PATH:/usr/local/bin
# When the API hangs, kubectl repeats its discovery five times. The limit is that of three requests.
timeout 31 kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=10s get nodes ${1:+--field-selector "metadata.name=$1"} -o json || {
    code=$?
    [ -z "${API_FAILED:-}" ] || touch "$API_FAILED"
    exit $code
}
