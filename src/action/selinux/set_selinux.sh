# Sets the mode $1 of SELinux, now and after a reboot, and labels the installed programs. Without $1, restores the mode
# that the host had at boot before.
[ -n "$1" ] || { restore_selinux; exit; }
[ -e /sys/fs/selinux/enforce ] || { echo 'SELinux is disabled' >&2; exit 1; }
# The labels come first: a host without restorecon is not changed, and nothing is denied for a missing label.
label_programs || exit 1
if [ ! -s /etc/provision/selinux-before ]; then
    # Without a valid mode in the file, a host boots permissive.
    before=$(selinux_at_boot | grep -xE 'enforcing|disabled') || before=permissive
    mkdir -p /etc/provision && echo "$before" >/etc/provision/selinux-before && sync /etc/provision/selinux-before || exit 1
fi
echo "$1" >/etc/provision/selinux-set && set_selinux_at_boot "$1" || exit 1
if [ "$1" = enforcing ]; then echo 1; else echo 0; fi >/sys/fs/selinux/enforce
