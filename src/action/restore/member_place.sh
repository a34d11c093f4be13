# Stops the member of etcd that runs as a unit, keeps its data in the directory $2, and moves the restored data from $1
# into its place. With $3, the member may still have the unit of Kubespray or KubeKey, whose data stays where it is.
umask 077
[ -d "$1/data/member" ] || { echo "$1 has no restored data" >&2; exit 1; }
if [ -n "${3:-}" ] && [ -e /etc/systemd/system/etcd.service ] && [ -s /etc/etcd.env ]; then
    systemctl stop provision-take-over-etcd.service 2>/dev/null
    systemctl -q disable --now etcd.service && mkdir -p "$2" && mv -f /etc/systemd/system/etcd.service "$2/" &&
        systemctl daemon-reload || exit 1
fi
[ ! -e /etc/systemd/system/provision-etcd.service ] || systemctl stop provision-etcd.service || exit 1
# systemd creates the first path as a link to the second one when the unit starts.
dir=/var/lib/provision-etcd
[ -d $dir ] || dir=/var/lib/private/provision-etcd
mkdir -p $dir || exit 1
if [ -e $dir/member ]; then
    # What an earlier run has kept is not overwritten.
    to=$2/etcd/member
    while [ -e "$to" ]; do to=$to.next; done
    copy_tree $dir/member "$to" && remove_tree $dir/member || exit 1
fi
# systemd changes the owner of the content only when the directory itself has another one than the unit's user.
chown -R "$(stat -Lc %u:%g $dir)" "$1/data/member" && copy_tree "$1/data/member" $dir/member && remove_tree "$1"
