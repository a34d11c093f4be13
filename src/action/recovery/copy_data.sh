# Copies the database of this host's member to $1/snapshot.db, or with $2 the snapshot at that path. It verifies the copy,
# and writes what action/backup/snapshot.sh prints to $1/status. A copy of an interrupted run stays when the original is gone.
d=$1 part=$1/snapshot.partial
umask 077
util version >/dev/null || exit
mkdir -p -- "$d" && rm -f -- "$part" || exit 1
trap 'rm -f -- "$part"' EXIT

# A snapshot is a database, whose size is a multiple of 512, followed by its sha256.
append_checksum() {
    [ $(($(stat -c %s -- "$part") % 512)) = 0 ] || return 0
    for byte in $(sha256sum <"$part" | cut -c1-64 | sed 's/../& /g'); do
        printf %b "\\0$(printf %03o "0x$byte")" >>"$part" || return 1
    done
}

db=${2:-$(database)}
if [ -n "$db" ]; then
    if [ -z "${2:-}" ] && member_runs && own_member --command-timeout=4s endpoint status >/dev/null 2>&1; then
        own_member snapshot save "$part" >&2 || exit 1
    else
        cp -- "$db" "$part" || exit 1
        [ "$(sha256sum <"$db")" = "$(sha256sum <"$part")" ] || { echo "$db changed during the copy: stop etcd" >&2; exit 1; }
        append_checksum || exit 1
    fi
    util snapshot status "$part" >/dev/null && sync "$part" && mv -fT -- "$part" "$d/snapshot.db" || exit 1
elif [ ! -e "$d/pending" ]; then
    echo 'the host has no data of etcd' >&2
    exit 1
fi

status=$(util snapshot status "$d/snapshot.db" -w json) || exit 1
{
    printf '%s\n' "$status" | tail -n 1
    stat -c %s -- "$d/snapshot.db" && sha256sum <"$d/snapshot.db" | cut -c1-64
} >"$d/status" && : >"$d/pending" && sync -f "$d"
