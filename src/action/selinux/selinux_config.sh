# set_selinux_at_boot MODE: writes the mode to /etc/selinux/config, and keeps the other lines.
set_selinux_at_boot() {
    case $1 in enforcing | permissive | disabled) ;; *) echo 'this is not a mode of SELinux' >&2; return 1 ;; esac
    config=$(beside /etc/selinux/config) || return 1
    awk -v line="SELINUX=$1" '/^SELINUX=/ { $0 = line; set = 1 } { print } END { if (!set) print line }' \
        /etc/selinux/config >"$config" && put "$config" /etc/selinux/config 0644
    written=$?
    rm -f -- "$config"
    return $written
}
# restore_selinux [MODE]: restores the mode after the next boot, unless the file no longer has the mode that provision set.
# That is MODE on a host without a record of it. The current mode stays, because pods may run.
restore_selinux() {
    [ -s /etc/provision/selinux-before ] || return 0
    ours=$(cat /etc/provision/selinux-set 2>/dev/null) || ours=$1
    if selinux_at_boot | grep -qxE "${ours:-enforcing|permissive}"; then
        set_selinux_at_boot "$(cat /etc/provision/selinux-before)" || return 1
    fi
    rm -f /etc/provision/selinux-before /etc/provision/selinux-set
}
