# Prints which data of etcd this host has, as key=value lines. $1 the directory with the copies of a recovery.
if [ -e "$1/pending" ] && [ -s "$1/pki/ca.crt" ]; then echo copied_keys=yes; else echo copied_keys=no; fi
if ! db=$(database); then
    db=$1/snapshot.db
    [ -e "$1/pending" ] && [ -s "$db" ] || { echo data=no; exit 0; }
fi
echo data=yes

revision_in() { sed -n 's/.*"revision":\([0-9][0-9]*\).*/\1/p' | head -n 1; }
if member_runs; then
    revision=$(own_member --command-timeout=4s endpoint status -w json 2>/dev/null | revision_in)
    # A member that started without a quorum serves only its metrics, and locks its database.
    [ -n "$revision" ] || revision=$(timeout 5 kubectl --kubeconfig /dev/null --server http://127.0.0.1:2381 get --raw /metrics \
        2>/dev/null | awk '$1 == "etcd_debugging_mvcc_current_revision" { printf "%.0f", $2 }')
else
    revision=$(util snapshot status "$db" -w json 2>/dev/null | revision_in)
fi
[ -z "$revision" ] || echo "revision=$revision"

echo "written=$(stat -c %Y -- "$db")"
# A member writes its database also when it only starts. The last renewal of a Lease object in its log shows until when it
# followed the cluster. These are the bytes of `renewTime` in protobuf, and the five in the middle are its seconds.
renewal=$(printf '"[\013\014]\010[\200-\377]\{4\}[\006-\011]\020')
for log in $(ls -d "${db%/snap/db}"/wal/*.wal 2>/dev/null | tail -n 2); do
    tr -d '\000' <"$log" | LC_ALL=C grep -ao "$renewal" | tail -n 1
done | tail -n 1 | base64 -w0 | sed -n 's/^./renewed=&/p' | grep .

[ "$db" != "$1/snapshot.db" ] || [ ! -s "$1/members" ] || db=$1/members
list=$(own_list) || list="[$(members_in "$db" | tr '\n' , | sed 's/,$//')]"
echo "members=$list"
