# Prints the pods of the DaemonSet $2 in the namespace $1. $3 are the skipped nodes.
daemon_pods "$@"
