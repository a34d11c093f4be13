# edit_shared FILE PROGRAM: rewrites a file that has other owners too with a program of awk, which reads it twice. Its owner,
# its mode and a link to it stay.
edit_shared() (
    [ -f "$1" ] || exit 0
    file=$(readlink -f -- "$1") && new=$(beside "$file") || exit 1
    trap 'rm -f -- "$new"' EXIT
    cp -p -- "$file" "$new" && LC_ALL=C awk "$2" "$file" "$file" >"$new" && sync "$new" || exit 1
    # A file that is a mount point cannot be replaced.
    if [ -n "$(mounts_in "$file")" ]; then cat "$new" >"$file"; else mv -fT -- "$new" "$file"; fi || exit 1
    ! command -v restorecon >/dev/null || restorecon -- "$file" || :
)
# Enables the lines of /etc/fstab that provision disabled, unless another line has the same device by now.
restore_fstab() {
    # After an interruption, this file shows that swap may still be off.
    swap_due=/run/provision/swapon
    if grep -qs '^# provision: ' /etc/fstab; then
        mkdir -p "${swap_due%/*}" && touch "$swap_due" || return 1
        edit_shared /etc/fstab 'NR == FNR { listed[$1]; next }
            /^# provision: .*[ \t]swap[ \t]/ { if ($3 in listed) next; $0 = substr($0, 14) } { print }' || return 1
    fi
    [ ! -e "$swap_due" ] || swapon -a 2>/dev/null
    rm -f "$swap_due" /etc/fstab.provision-before
}
# remove_blocks FILE: removes the blocks of provision. A block without its end loses only its first marker, because the
# lines after it may belong to others.
remove_blocks() {
    grep -qs '^# BEGIN provision ' "$1" || return 0
    edit_shared "$1" 'NR == FNR {
            if (/^# BEGIN provision /) { from = FNR; last = "# END" substr($0, 8); ours[FNR] }
            else if (from && $0 == last) { while (from <= FNR) ours[from++]; from = 0 }
            next
        }
        !(FNR in ours)'
}
