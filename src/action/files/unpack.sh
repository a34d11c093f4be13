# Installs files of a gzipped tar. Minimal systems have no tar program, so the script reads the size of each entry from its
# header, and recognises the files by their digests.
# $1 the archive, $2 its sha256, then for each file its name in the archive, its path, its sha256 and its mode.
b=$1; check "$b" "$2"; shift 2
all=$(mktemp /var/lib/provision/unpack.XXXXXX) || exit 1
# The entries are written where the first file belongs, so that installing one only renames it.
dir=${2%/*} entry='' entries=''
clean() {
    for found in $entries; do [ ! -e "${found#*=}" ] || rm -f -- "${found#*=}"; done
    rm -f -- "$all" "$entry"
}
trap clean EXIT
gzip -dc <"$b" >"$all" && mkdir -p -- "$dir" && remove_partial "$dir/unpack" || exit 1
at=0 programs=''
while size=$(dd if="$all" bs=1 skip=$((at + 124)) count=12 2>/dev/null | tr -cd 0-7) && [ -n "$size" ]; do
    size=$((0$size))
    [ -n "$entry" ] || entry=$(beside "$dir/unpack") || exit 1
    # dd only moves the position in the file. With a pipe, the tail of uutils aborts when head ends.
    { dd bs=512 skip=$((at / 512 + 1)) count=0 2>/dev/null && head -c "$size"; } <"$all" >"$entry" && h=$(sha256 "$entry" "$size") || exit 1
    case " $* " in *" $h "*) entries="$entries $h=$entry" entry='' ;; esac
    at=$((at + 512 + (size + 511) / 512 * 512))
done
rm -f "$all"
while [ $# -gt 0 ]; do
    name=$1 path=$2 h=$3 mode=$4; shift 4
    case $entries in *" $h="*) ;; *) echo "the archive has no $name with the sha256 $h" >&2; exit 1 ;; esac
    found=${entries#*" $h="} && found=${found%% *}
    # A file for another directory is copied, and so is one whose content a later file has too.
    case "${path%/*} $* " in
    *" $h "*) mkdir -p -- "${path%/*}" && put "$found" "$path" "$mode" ;;
    "$dir "*) put_hashed "$found" "$path" "$mode" "$h" ;;
    *) mkdir -p -- "${path%/*}" && put "$found" "$path" "$mode" ;;
    esac || exit 1
    programs="$programs $path"
done
# shellcheck disable=SC2086 # No path contains white space.
trust $programs
