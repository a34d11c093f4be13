# Installs files of an archive.
# $1 the archive, $2 its sha256, then for each file its name in the archive, its path, its sha256 and its mode.
b=$1; check "$b" "$2"; shift 2
t=$(mktemp -d /var/lib/provision/unpack.XXXXXX) || exit 1
trap 'rm -rf "$t"' EXIT
tar -xzf "$b" -m --no-same-owner -C "$t" || exit 1
while [ $# -gt 0 ]; do
    mkdir -p -- "$(dirname -- "$2")" && put "$t/$1" "$2" "$4" || exit 1
    shift 4
done
