# Restores the files $@ that save.sh copied, and starts the containerd of the host again.
d=/var/lib/provision-runtime
if [ ! -d $d ]; then
    # An earlier version of provision saved nothing. Docker needs the containerd of its packages.
    if systemctl -q is-active docker; then systemctl start containerd 2>/dev/null; fi
    exit 0
fi
umask 022
for f; do
    [ -e "$d/files$f" ] || [ -L "$d/files$f" ] || continue
    mkdir -p "${f%/*}" && rm -f -- "$f" && cp -pP -- "$d/files$f" "$f" && sync -f "${f%/*}" || exit 1
done
systemctl daemon-reload
[ ! -e $d/enabled ] || systemctl enable containerd || exit 1
[ ! -e $d/active ] || systemctl start containerd || exit 1
remove_tree $d
