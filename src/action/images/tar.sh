# tar_of FILE...: writes a tar of regular files whose names are ASCII and shorter than 100 bytes. Minimal systems have no
# tar program.
tar_of() {
    for _file; do
        _size=$(stat -c %s -- "$_file") || return 1
        # Mode, owner, group, size and time. The checksum counts its own field as spaces, and the type `0` follows it.
        _fields=$(printf '0000644 0000000 0000000 %012o00000000000 ' "$_size") _sum=0
        for _byte in $(printf '%s%s        0' "$_file" "$_fields" | od -An -v -tu1); do _sum=$((_sum + _byte)); done
        printf %s "$_file" && head -c $((100 - ${#_file})) /dev/zero && printf '%s%07o 0' "$_fields" $_sum &&
            head -c 355 /dev/zero && cat -- "$_file" && head -c $(((512 - _size % 512) % 512)) /dev/zero || return 1
    done
    head -c 1024 /dev/zero
}
