# Copies the database of this host's member to $1/snapshot.db, or with $2 the snapshot at that path. It verifies the copy,
# and writes what action/backup/snapshot.sh prints to $1/status. A copy of an interrupted run stays when the original is gone.
d=$1 part=$1/snapshot.partial scratch=$1/scratch
umask 077
util version >/dev/null || exit
mkdir -p -- "$d" && rm -f -- "$part" || exit 1
trap 'rm -f -- "$part"; end_trial' EXIT

# A snapshot is a database, whose size is a multiple of 512, followed by its sha256.
append_checksum() {
    [ $(($(stat -c %s -- "$part") % 512)) = 0 ] || return 0
    for byte in $(sha256sum <"$part" | cut -c1-64 | sed 's/../& /g'); do
        printf %b "\\0$(printf %03o "0x$byte")" >>"$part" || return 1
    done
}

# A member that was killed has its last writes only in its log. A temporary etcd applies them to a copy of its directory.
save_with_log() (
    command -v "$(trial_program)" >/dev/null && end_trial && mkdir -p -- "$scratch/data" && cd -- "$scratch" || exit 1
    cp -a -- "${db%/snap/db}" data/member || exit 1
    launch_trial "$(stat -c %s -- "$db")" --force-new-cluster

    until=$(($(date +%s) + 120))
    until [ -S client:1 ] && trial_count health >/dev/null; do
        trial_runs && [ "$(date +%s)" -lt $until ] || exit 1
        sleep 0.5
    done
    trial snapshot save "$part" >&2
)

db=${2:-$(database)}
if [ -n "$db" ]; then
    if [ -z "${2:-}" ] && member_runs && own_member --command-timeout=4s endpoint status >/dev/null 2>&1; then
        own_member snapshot save "$part" >&2 || exit 1
    elif [ -n "${2:-}" ] || member_runs || ! save_with_log; then
        [ -n "${2:-}" ] || echo log=unread
        cp -- "$db" "$part" || exit 1
        [ "$(sha256sum <"$db")" = "$(sha256sum <"$part")" ] || { echo "$db changed during the copy: stop etcd" >&2; exit 1; }
        append_checksum || exit 1
    fi
    util snapshot status "$part" >/dev/null && sync "$part" && mv -fT -- "$part" "$d/snapshot.db" || exit 1
    # The temporary etcd has removed the other members from its copy.
    members_in "$db" >"$d/members" || exit 1
elif [ ! -e "$d/pending" ]; then
    echo 'the host has no data of etcd' >&2
    exit 1
fi

status=$(util snapshot status "$d/snapshot.db" -w json) || exit 1
{
    printf '%s\n' "$status" | tail -n 1
    stat -c %s -- "$d/snapshot.db" && sha256sum <"$d/snapshot.db" | cut -c1-64
} >"$d/status" && : >"$d/pending" && sync -f "$d"
