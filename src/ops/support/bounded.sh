# Runs the command after $3, which only reads, for at most $1 seconds, and prints the first (head) or the last (tail), as $3 says,
# $2 bytes of its output. The exit status is that of the command. `files PATTERN...` lists the files that exist.
seconds=$1 bytes=$2 keep=$3
shift 3
case $1 in
kubectl) shift && set -- kubectl --kubeconfig /etc/kubernetes/admin.conf --cache-dir= "$@" ;;
etcdctl) shift && set -- etcdctl $a "$@" ;;
files) shift && set -- sh -c 'for f in $*; do [ ! -f "$f" ] || echo "$f"; done' sh "$@" ;;
esac
exec 3>&1
code=$({ { { timeout "$seconds" "$@" 2>&5 3>&- 4>&- 5>&-; echo $? >&4; } | "$keep" -c "$bytes" >&3; } 5>&1 | tail -c 4096 >&2; } 4>&1)
exit "${code:-1}"
