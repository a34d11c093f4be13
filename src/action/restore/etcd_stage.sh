# Restores $1/snapshot.db to $1/data. Changes nothing that runs.
# $2 the name of the member, $3 its peer URL, $4 the sha256 of the snapshot. For an etcd with several members, $5
# is their list and $6 the token that they share.
export PATH=$PATH:/usr/local/bin ETCDCTL_API=3
d=$1
umask 077
util version >/dev/null || exit
[ "$(sha256sum <"$d/snapshot.db" | cut -c1-64)" = "$4" ] || { echo "the snapshot changed during the transfer" >&2; exit 65; }
# Where etcd supports it, the revision is increased, so that watchers discard their caches.
bump=
util snapshot restore --help 2>&1 | grep -q -- --bump-revision && bump="--bump-revision 1000000000 --mark-compacted"
remove_tree "$d/data"
util snapshot restore "$d/snapshot.db" --name "$2" --initial-cluster "${5:-$2=$3}" --initial-advertise-peer-urls "$3" \
    --initial-cluster-token "provision-${6:-$(date +%s)}" --data-dir "$d/data" $bump >&2 || exit 1
[ -d "$d/data/member" ]
