# Restores $1/snapshot.db to $1/data. Changes nothing that runs.
# $2 the name of the member, $3 its peer URL, $4 the sha256 of the snapshot. For an etcd with several members, $5
# is their list and $6 the token that they share. $7 a revision that no client has seen.
export ETCDCTL_API=3
d=$1
umask 077
util version >/dev/null || exit
[ "$(sha256sum <"$d/snapshot.db" | cut -c1-64)" = "$4" ] || { echo "the snapshot changed during the transfer" >&2; exit 65; }
# Where etcd supports it, the revision is increased, so that watchers discard their caches.
bump=
if util snapshot restore --help 2>&1 | grep -q -- --bump-revision; then
    revision=$(util snapshot status "$d/snapshot.db" -w json | sed -n 's/.*"revision":\([0-9][0-9]*\).*/\1/p')
    [ -n "$revision" ] || { echo "the status of the snapshot has no revision" >&2; exit 1; }
    by=$((${7:-0} - revision))
    [ $by -gt 0 ] || by=1000000000
    bump="--bump-revision $by --mark-compacted"
fi
remove_tree "$d/data"
util snapshot restore "$d/snapshot.db" --name "$2" --initial-cluster "${5:-$2=$3}" --initial-advertise-peer-urls "$3" \
    --initial-cluster-token "provision-${6:-$(date +%s)}" --data-dir "$d/data" $bump >&2 || exit 1
[ -d "$d/data/member" ] || exit 1
# The log begins with the id of the new cluster. The copy shows later that a restore has created the cluster with this id.
cat "$d"/data/member/wal/*.wal | head -c 96 >"${d%/*}/etcd-rebuilt"
