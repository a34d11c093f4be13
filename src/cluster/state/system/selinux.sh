# Prints what differs from SELinux in mode $1 with the labels of the policy, a line for each difference.
# Exit status 1: SELinux is disabled, or the labels cannot be read.
case $(cat /sys/fs/selinux/enforce 2>/dev/null) in
1) now=enforcing ;;
0) now=permissive ;;
*) echo 'SELinux is disabled'; exit 1 ;;
esac
[ "$now" = "$1" ] || echo "it is $now"
[ "$(selinux_at_boot)" = "$1" ] || echo 'it has another mode after a reboot'
[ -s /etc/provision/selinux-before ] || echo 'new programs do not get their labels'
others=$(label_programs -n -v) || exit 1
# restorecon also names labels that an administrator has customized, and keeps them.
case $others in *'Would relabel'*) echo 'programs have other labels than the policy' ;; esac
