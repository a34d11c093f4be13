#!/bin/sh
# The lab has no crictl. This script replaces it in the two commands with which KubeMarine restarts an API server.
case "$1 $2" in
'ps --name')
    running=$(ctr -n k8s.io tasks list | awk '$3 == "RUNNING" {print $1}')
    for id in $(ctr -n k8s.io containers list -q "labels.\"io.kubernetes.container.name\"==$3"); do
        case $running in *"$id"*) echo "$id" ;; esac
    done
    ;;
'rm -f') ctr -n k8s.io tasks kill --signal KILL "$3" ;;
*) echo "failed to run crictl $*: this replacement lacks the command" >&2; exit 1 ;;
esac
