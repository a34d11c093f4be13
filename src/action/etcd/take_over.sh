# Moves the etcd member of Kubespray or KubeKey to the unit of provision, and back when it is not healthy within $1 seconds.
# The data is renamed, so exactly one directory has it. Only the unit of that directory is ever enabled.
limit=$1 unit=/etc/systemd/system/etcd.service to=/var/lib/private/provision-etcd
[ -e $unit ] || exit 0
from=$(sed -n 's/^ETCD_DATA_DIR=//p' /etc/etcd.env | tail -n 1 | tr -d '"')
[ -d "$from/member" ] || [ -d $to/member ] || { echo "neither $from nor $to has the data of etcd" >&2; exit 1; }
umask 077
mkdir -p $to || exit 1
[ -d $to/member ] || [ "$(stat -Lc %d:%m "$from")" = "$(stat -Lc %d:%m $to)" ] ||
    { echo "$from and $to are on different mounts; etcd was not changed" >&2; exit 1; }
move() { mv -T "$1/member" "$2/member" && sync "$1" "$2"; }
# shellcheck disable=SC2086 # These are arguments.
is_healthy() {
    until=$(($(date +%s) + limit))
    until etcdctl --endpoints https://127.0.0.1:2379 ${a#--endpoints * } --command-timeout=3s endpoint health >/dev/null 2>&1; do
        [ "$(date +%s)" -lt $until ] || return 1
        sleep 1
    done
}
systemctl daemon-reload && systemctl -q disable --now etcd.service && sync /etc/systemd/system/*.wants || exit 1
# systemd changes the owner of the content only when the directory itself has another one than the unit's user.
[ -d $to/member ] || { chown 0:0 $to && move "$from" $to; } || exit 1
systemctl reset-failed provision-etcd.service 2>/dev/null
if systemctl -q enable --now provision-etcd.service && is_healthy; then
    mv -fT $unit /etc/provision/etcd/etcd.service.before && systemctl daemon-reload
    exit
fi
journalctl --no-pager -q -n 8 -o cat -u provision-etcd 2>/dev/null | cut -c1-300 >&2
if systemctl -q disable --now provision-etcd.service && chown -R "$(stat -Lc %u:%g "$from")" $to/member && move $to "$from" &&
    systemctl -q enable etcd.service && systemctl start --no-block etcd.service && is_healthy; then
    echo "the member did not become healthy with the unit of provision, and was rolled back to etcd.service" >&2
else
    echo "the member is healthy neither with the unit of provision nor with etcd.service" >&2
fi
exit 1
