# Saves a snapshot of etcd as $1, through a member that this host reaches. The file is renamed when it is complete.
umask 077
# The files of interrupted snapshots may fill the disk.
remove_tree "$1".provision-*
mkdir -p "${1%/*}" && new=$(mktemp -d "$1.provision-XXXXXX") || exit 1
trap 'remove_tree "$new"' EXIT
# A snapshot comes from one member: the first that answers.
set -- "$1" $a
to=$1 all=$3
shift 3
taken=
for one in $(printf %s "$all" | tr , ' '); do
    etcdctl --endpoints "$one" "$@" snapshot save "$new/db" >/dev/null && taken=yes && break
done
[ -n "$taken" ] || exit 1
[ "$(head -c -32 "$new/db" | sha256sum | cut -d' ' -f1)" = "$(tail -c 32 "$new/db" | od -An -v -tx1 | tr -d ' \n')" ] || {
    echo "the snapshot's own checksum does not match" >&2; exit 1; }
sync "$new/db" && mv -fT "$new/db" "$to"
