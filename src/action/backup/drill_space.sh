# Makes the directory $1, if three times $2 bytes are free there: for the snapshot, the data from it, and the etcd that
# serves.
umask 077
mkdir -p -- "$1" || exit 1
free=$(($(df -Pk -- "$1" | tail -n 1 | tr -s ' ' | cut -d' ' -f4) * 1024))
[ "$free" -ge $(($2 * 3)) ] || { echo "$free bytes are free below $1, $(($2 * 3)) are needed" >&2; exit 28; }
