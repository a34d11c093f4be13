# put_hashed FILE PATH MODE SHA256: as `put`, for a file from `beside` that was just found to have this digest. The digest is
# recorded where probe.sh looks for it, so the probe after the step does not read the file again.
put_hashed() {
    chown 0:0 "$1" && chmod "$3" "$1" && sync "$1" && mv -fT -- "$1" "$2" || { rm -f -- "$1"; return 1; }
    [ ! -e /etc/provision/selinux-before ] || restorecon -- "$2" "${2%/*}/" || return 1
    # shellcheck disable=SC2046 # The fields of stat.
    set -- "$4" $(stat -c '%d-%i-%s-%Y %y %Z %z' -- "$2")
    # With times in whole seconds, a change in this second would not be noticed.
    case ${8:-} in *.000000000 | '') return 0 ;; esac
    _digests=/run/provision/digests/$(($6 / 600))
    (umask 077 && { [ -d "$_digests" ] || mkdir -p "$_digests"; } && echo "$1" >"$_digests/$2.${4#*.}-$6.${8#*.}") 2>/dev/null || :
}
