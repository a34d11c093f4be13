# beside PATH: creates a unique empty file in the directory of PATH that only root can read, and prints its name. The
# name begins with a dot, so the kubelet and systemd ignore the file.
beside() { mktemp "${1%/*}/.${1##*/}.provision-XXXXXX"; }
# remove_partial PATH [FILE]: removes the files that `beside` created for PATH in a killed run, except FILE. They may hold
# a key, or fill the disk.
remove_partial() {
    for _partial in "${1%/*}/.${1##*/}".provision-??????; do
        [ ! -f "$_partial" ] || [ "$_partial" = "${2:-}" ] || rm -f -- "$_partial"
    done
}
# put FILE PATH [MODE]: copies FILE to PATH atomically, owned by root with MODE, or with the owner and mode of FILE. A
# link at PATH is replaced (-T); without -T the copy would be written to the directory that the link refers to.
put() {
    remove_partial "$2" "$1"
    put_new=$(beside "$2") || return 1
    if [ -n "$3" ]; then cp -- "$1" "$put_new" && chown 0:0 "$put_new" && chmod "$3" "$put_new"; else cp -p -- "$1" "$put_new"; fi &&
        sync "$put_new" && mv -fT -- "$put_new" "$2" || { rm -f -- "$put_new"; return 1; }
    # A renamed file keeps the SELinux label of its temporary name, and a new directory has that of its parent.
    [ ! -e /etc/provision/selinux-before ] || restorecon -- "$2" "${2%/*}/"
}
