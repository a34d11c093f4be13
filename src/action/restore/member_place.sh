# Stops the member of etcd that runs as a unit, keeps its data in the directory `aside`, and moves the data from `restored`
# into its place. An `adopted` member may still have the unit of Kubespray or KubeKey, whose data stays where it is.
restored='' aside='' adopted=''
for argument; do
    case $argument in
    restored=*) restored=${argument#*=} ;;
    aside=*) aside=${argument#*=} ;;
    adopted=*) adopted=${argument#*=} ;;
    *) refuse_argument "$argument" ;;
    esac
done
umask 077
[ -d "$restored/data/member" ] || { echo "$restored has no restored data" >&2; exit 1; }
if [ "$adopted" = true ] && [ -e /etc/systemd/system/etcd.service ] && [ -s /etc/etcd.env ]; then
    systemctl stop provision-take-over-etcd.service 2>/dev/null
    systemctl -q disable --now etcd.service && mkdir -p "$aside" && mv -f /etc/systemd/system/etcd.service "$aside/" &&
        systemctl daemon-reload || exit 1
fi
[ ! -e /etc/systemd/system/provision-etcd.service ] || systemctl stop provision-etcd.service || exit 1
# systemd creates the first path as a link to the second one when the unit starts.
dir=/var/lib/provision-etcd
[ -d $dir ] || dir=/var/lib/private/provision-etcd
mkdir -p $dir || exit 1
if [ -e $dir/member ]; then
    # What an earlier run has kept is not overwritten.
    to=$aside/etcd/member
    while [ -e "$to" ]; do to=$to.next; done
    copy_tree $dir/member "$to" && remove_tree $dir/member || exit 1
fi
# systemd changes the owner of the content only when the directory itself has another one than the unit's user.
chown -R "$(stat -Lc %u:%g $dir)" "$restored/data/member" && copy_tree "$restored/data/member" $dir/member && remove_tree "$restored"
