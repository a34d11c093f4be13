# Installs files of a gzipped tar. Minimal systems have no tar program, so the script reads the size of each entry from its
# header, and recognises the files by their digests.
# $1 the archive, $2 its sha256, then for each file its name in the archive, its path, its sha256 and its mode.
b=$1; check "$b" "$2"; shift 2
t=$(mktemp -d /var/lib/provision/unpack.XXXXXX) || exit 1
trap 'rm -f "$t"/*; rmdir "$t"' EXIT
gzip -dc <"$b" >"$t/all" || exit 1
at=0 programs=''
while size=$(dd if="$t/all" bs=1 skip=$((at + 124)) count=12 2>/dev/null | tr -cd 0-7) && [ -n "$size" ]; do
    size=$((0$size))
    # dd only moves the position in the file. With a pipe, the tail of uutils aborts when head ends.
    { dd bs=512 skip=$((at / 512 + 1)) count=0 2>/dev/null && head -c "$size"; } <"$t/all" >"$t/entry" && h=$(sha256 "$t/entry") || exit 1
    case " $* " in *" $h "*) mv -f "$t/entry" "$t/$h" || exit 1 ;; esac
    at=$((at + 512 + (size + 511) / 512 * 512))
done
rm -f "$t/all"
while [ $# -gt 0 ]; do
    [ -f "$t/$3" ] || { echo "the archive has no $1 with the sha256 $3" >&2; exit 1; }
    mkdir -p -- "$(dirname -- "$2")" && put "$t/$3" "$2" "$4" || exit 1
    programs="$programs $2"
    shift 4
done
# shellcheck disable=SC2086 # No path contains white space.
trust $programs
