# Saves a snapshot of etcd as $1/snapshot.db, which only root can read, and verifies it. Prints the output of
# `snapshot status` as one line of JSON, then the size and the sha256.
d=$1
umask 077
# This is checked first, because no snapshot can be verified without the tool.
util version >/dev/null || exit
remove_tree "$d" && mkdir -p -- "$d" || exit 1
# The first member that has a quorum: one that is cut off would give an old state.
set -- $a
all=$2 from=''
shift 2
for one in $(printf %s "$all" | tr , ' '); do
    etcdctl --endpoints "$one" "$@" get health >/dev/null && from=$one && break
done
[ -n "$from" ] || exit 1
# Members that were lost in a recovery and started again still list the recovered one, which has another id.
ids=$(etcdctl --endpoints "$from" "$@" --command-timeout=4s endpoint status --cluster -w json 2>/dev/null |
    grep -o '"cluster_id":[0-9]*' | sort -u | wc -l)
[ "$ids" -le 1 ] || { echo "this etcd has the data from before a recovery: one of its members is in another cluster" >&2; exit 1; }
needed=$(etcdctl --endpoints "$from" "$@" endpoint status -w json | sed -n 's/.*"dbSize":\([0-9]\{1,15\}\).*/\1/p')
[ -n "$needed" ] || exit 1
free=$(($(df -Pk -- "$d" | tail -n 1 | tr -s ' ' | cut -d' ' -f4) * 1024))
if [ "$free" -lt $((needed * 2)) ]; then
    echo "$free bytes are free below $d; twice the $needed bytes of etcd's database are needed" >&2; exit 28
fi
etcdctl --endpoints "$from" "$@" snapshot save "$d/snapshot.db" >&2 || exit 1
status=$(util snapshot status "$d/snapshot.db" -w json) || exit 1
printf '%s\n' "$status" | tail -n 1
stat -c %s -- "$d/snapshot.db" && sha256sum <"$d/snapshot.db" | cut -c1-64
