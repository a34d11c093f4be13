# Prints the state of the etcd member that runs as a systemd unit on this host.
yes_no() { if "$@"; then echo yes; else echo no; fi; }
echo "data=$(yes_no test -d /var/lib/provision-etcd/member)"
echo "formed=$(yes_no test -e /etc/provision/etcd/formed)"
echo "unit=$(yes_no test -e /etc/systemd/system/provision-etcd.service)"
printf active=; yes_no is_in 'active reloading' provision-etcd.service
v=$(timeout 5 /usr/local/bin/etcd --version 2>/dev/null | sed -n 's/^etcd Version: *\([0-9A-Za-z.+-]\{1,40\}\)$/\1/p')
[ -z "$v" ] || echo "version=$v"
sed -n 's/^ETCD_INITIAL_CLUSTER_STATE=/initial=/p' /etc/provision/etcd/initial.env 2>/dev/null
# The member of Kubespray or KubeKey. Its takeover removes the unit last.
if [ -e /etc/systemd/system/etcd.service ] && [ -s /etc/etcd.env ]; then
    echo "site_name=$(sed -n 's/^ETCD_NAME=//p' /etc/etcd.env | tail -n 1 | tr -d '"')"
    printf site_active=; yes_no is_in 'active reloading' etcd.service
    [ ! -s /etc/ssl/etcd/ssl/ca-key.pem ] || echo "site_ca=$(sha256sum </etc/ssl/etcd/ssl/ca.pem | cut -c1-64)"
fi
exit 0
