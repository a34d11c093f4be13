# Replaces a file of the site by the one that the host had, or removes it. Prints "restored" when that is done, and
# "command failed" when the command fails without the file.
[ -e "$record" ] || { echo restored; exit 0; }
unit=$(sed -n 3p "$record") run=$(sed 1,3d "$record")
restore "$record,before" || exit 1
echo restored
if [ -n "$run" ] && ! is_there "$path"; then
    # A command that reads the file can never succeed again. The restart depends on the command, so it is omitted.
    (unit='' && use try-restart >&2) || { echo 'command failed'; unit=''; }
    run=''
fi
use try-restart || exit 1
case $path in /etc/provision/*/* | /etc/containerd/certs.d/*) rmdir -- "${path%/*}" 2>/dev/null ;; esac
rm -f -- "$record" "$record,before" "$record,previous" "$record,restarts" "$record,kubelet" "$record,quiet"
