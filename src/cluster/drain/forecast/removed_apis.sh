# Prints the deprecated APIs that clients have requested from the API server at $1 since its start, and `end`.
export PATH=$PATH:/usr/local/bin
{ kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s --server "https://$1" get --raw /metrics && echo end; } |
    grep -e '^apiserver_requested_deprecated_apis{' -e '^end$'
