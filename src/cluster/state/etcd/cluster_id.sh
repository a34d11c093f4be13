# Prints what shows to which cluster the member of etcd on this host belongs. $1 is "stacked" for a static pod.
of_site=''
[ "$1" = stacked ] || [ ! -e /etc/etcd.env ] || of_site=$(sed -n 's/^ETCD_DATA_DIR=//p' /etc/etcd.env | tail -n 1 | tr -d '"')
if [ "$1" = stacked ]; then set -- /var/lib/etcd; else set -- /var/lib/provision-etcd "${of_site:-/var/lib/etcd}"; fi
for data; do [ ! -d "$data/member" ] || break; done

[ ! -r /var/lib/provision/etcd-rebuilt ] || echo "rebuilt=$(base64 -w0 </var/lib/provision/etcd-rebuilt)"
# Each file of the write-ahead log begins with the id, so a member that is stopped or has no quorum shows it too.
for log in "$data"/member/wal/*.wal; do :; done
if [ -r "$log" ]; then
    echo "log=$(head -c 96 "$log" | base64 -w0)"
elif [ -d "$data/member" ] && member_runs; then
    echo "status=$(own_member --command-timeout=2s endpoint status -w json 2>/dev/null)"
fi
