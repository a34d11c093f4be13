# Saves a snapshot of the local etcd as $1/snapshot.db, which only root can read, and verifies it. Prints the output of
# `snapshot status` as one line of JSON, then the size and the sha256.
export PATH=$PATH:/usr/local/bin ETCDCTL_API=3
d=$1 p=/etc/kubernetes/pki/etcd
umask 077
# This is checked first, because no snapshot can be verified without the tool.
util version >/dev/null || exit
remove_tree "$d" && mkdir -p -- "$d" || exit 1
needed=$(stat -c %s /var/lib/etcd/member/snap/db 2>/dev/null || echo 0)
free=$(($(df -Pk -- "$d" | tail -n 1 | tr -s ' ' | cut -d' ' -f4) * 1024))
if [ "$free" -lt $((needed * 2)) ]; then
    echo "$free bytes are free below $d; twice the $needed bytes of etcd's database are needed" >&2; exit 28
fi
etcdctl --endpoints https://127.0.0.1:2379 --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key \
    snapshot save "$d/snapshot.db" >&2 || exit 1
status=$(util snapshot status "$d/snapshot.db" -w json) || exit 1
printf '%s\n' "$status" | tail -n 1
stat -c %s -- "$d/snapshot.db" && sha256sum <"$d/snapshot.db" | cut -c1-64
