# Prints the deprecated APIs that clients have requested from the API server at $1 since its start, and `end`.
{ kube --server "https://$1" get --raw /metrics && echo end; } |
    grep -e '^apiserver_requested_deprecated_apis{' -e '^end$'
