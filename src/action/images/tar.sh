# Functions that write a tar of regular files whose names are ASCII and shorter than 100 bytes. Minimal systems have no tar
# program.
# shellcheck disable=SC2059 # The format consists of escapes.
zeros() { # COUNT
    _count=$1 _zeros='\000'
    while [ "$_count" -gt 0 ]; do
        [ $((_count % 2)) = 0 ] || printf "$_zeros" || return 1
        _zeros=$_zeros$_zeros _count=$((_count / 2))
    done
}
# tar_entry NAME SIZE COMMAND...: the command prints the content.
tar_entry() {
    _name=$1 _size=$2; shift 2
    # Mode, owner, group, size and time. The checksum counts its own field as spaces, and the type `0` follows it.
    _fields=$(printf '0000644 0000000 0000000 %012o00000000000 ' "$_size") _sum=0
    for _byte in $(printf '%s%s        0' "$_name" "$_fields" | od -An -v -tu1); do _sum=$((_sum + _byte)); done
    printf %s "$_name" && zeros $((100 - ${#_name})) && printf '%s%07o 0' "$_fields" $_sum && zeros 355 && "$@" &&
        zeros $(((512 - _size % 512) % 512))
}
tar_text() { tar_entry "$1" ${#2} printf %s "$2"; } # NAME ASCII
tar_end() { zeros 1024; }
