# Replaces a file of the site by the one that the host had, or removes it.
[ -e "$record" ] || exit 0
unit=$(sed -n 3p "$record") run=$(sed 1,3d "$record")
restore "$record,before" && use try-restart || exit 1
case $path in /etc/provision/*/* | /etc/containerd/certs.d/*) rmdir -- "${path%/*}" 2>/dev/null ;; esac
rm -f -- "$record" "$record,before" "$record,previous" "$record,restarts" "$record,kubelet"
