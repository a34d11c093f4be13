# Moves the restored data from $1 to the data directory of etcd, which may be a disk of its own.
umask 077
[ ! -e /var/lib/etcd/member ] || { echo "/var/lib/etcd/member exists already" >&2; exit 1; }
mkdir -p /var/lib/etcd && chmod 700 /var/lib/etcd && copy_tree "$1/data/member" /var/lib/etcd/member && remove_tree "$1"
