# Copies the files $@ of another container runtime before provision replaces them, and records whether a containerd was
# there and whether it ran. The directory appears only when it is complete.
d=/var/lib/provision-runtime
[ ! -d $d ] || exit 0
umask 077
remove_tree $d.new && mkdir -p $d.new/files || exit 1
for f; do
    [ -e "$f" ] || [ -L "$f" ] || continue
    mkdir -p "$d.new/files${f%/*}" && cp -pP -- "$f" "$d.new/files$f" || exit 1
done
other_runtimes | sed -n '/^runtime\.containerd=/p' >$d.new/containerd || exit 1
if systemctl -q is-active containerd; then : >$d.new/active; fi
if [ "$(systemctl is-enabled containerd 2>/dev/null)" = enabled ]; then : >$d.new/enabled; fi
sync -f $d.new && mv -T $d.new $d
