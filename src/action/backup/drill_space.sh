# Makes the directory $1, if three times $2 bytes are free there: for the snapshot, the data from it, and the etcd that
# serves.
umask 077
mkdir -p -- "$1" || exit 1
room=$(($(df -Pk -- "$1" | tail -n 1 | tr -s ' ' | cut -d' ' -f4) * 1024))
[ "$room" -ge $(($2 * 3)) ] || { echo "$room bytes are free below $1, $(($2 * 3)) are needed" >&2; exit 28; }
