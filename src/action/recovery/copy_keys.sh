# Copies files of /etc/kubernetes, which are the further arguments, below $1. A copy of an interrupted run stays when the
# original is gone.
d=$1
shift
umask 077
for file; do
    copy=$d/${file#/etc/kubernetes/}
    if [ -s "$file" ]; then
        mkdir -p -- "${copy%/*}" && put "$file" "$copy" 0600 || exit 1
    elif [ ! -e "$d/pending" ] || [ ! -s "$copy" ]; then
        echo "there is no $file: copy it from another control plane, or from a backup" >&2
        exit 1
    fi
done
: >"$d/pending" && sync -f "$d"
