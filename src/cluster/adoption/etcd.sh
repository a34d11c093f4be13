# Prints the settings of the etcd member that Kubespray or KubeKey installed as a unit, if one runs.
pid=$(systemctl show -p MainPID --value etcd.service)
[ "${pid:-0}" != 0 ] && [ -e /etc/systemd/system/etcd.service ] && [ -s /etc/etcd.env ] || exit 0
[ "$(tr '\0' ' ' <"/proc/$pid/cmdline")" = '/usr/local/bin/etcd ' ] && [ "$(cat "/proc/$pid/comm")" = etcd ] || exit 0
variables() { tr '\0' '\n' <"/proc/$pid/environ" | grep '^ETCD_'; }
say etcd_variables variables
echo "etcd_version=$(/usr/local/bin/etcd --version | sed -n 's/^etcd Version: *//p')"
[ ! -s /etc/ssl/etcd/ssl/ca-key.pem ] || echo etcd_ca_key=yes
to=/var/lib/private/provision-etcd
until [ -e $to ]; do to=${to%/*}; done
[ "$(stat -Lc %d:%m "$(variables | sed -n 's/^ETCD_DATA_DIR=//p')")" != "$(stat -Lc %d:%m $to)" ] || echo etcd_can_move=yes
