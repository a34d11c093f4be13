# Completes the rollout of the DaemonSet $2 in the namespace $1. $3 the skipped nodes, $4 the seconds for each pod.
roll "$@"
