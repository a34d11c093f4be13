# Keeps the firewall rules in the file $1, which are still loaded as version $2, and loads them at every boot.
if ! nft list chain inet provision "$2" >/dev/null 2>&1; then
    echo 'the tests took too long: the host has restored its previous rules' >&2
    exit 1
fi
mkdir -p /etc/provision && put "$1" /etc/provision/firewall.nft 0644 || exit 1
# From here on, a timer that ends loads the new rules too.
systemctl stop 'provision-firewall-undo-*' 2>/dev/null
nft -f /etc/provision/firewall.nft || exit 1
rm -f -- "$1"
systemctl daemon-reload && systemctl --quiet enable provision-firewall.service && systemctl start provision-firewall.service
