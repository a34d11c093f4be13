# Restarts the kubelet of the node $1. Prints its last lines when it does not become healthy.
node=$1
up || { journalctl --no-pager -q -n 8 -o cat -u kubelet 2>/dev/null | cut -c1-300 >&2; exit 1; }
