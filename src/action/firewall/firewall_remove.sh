# Removes the table, the rules and, at the end, the unit, because this is planned as long as the unit exists.
systemctl stop 'provision-firewall-undo-*' 2>/dev/null
if [ -e /etc/systemd/system/provision-firewall.service ]; then
    systemctl --quiet disable --now provision-firewall.service || exit 1
fi
if nft list tables 2>/dev/null | grep -qx 'table inet provision'; then nft delete table inet provision || exit 1; fi
rm -f -- /etc/provision/firewall.nft && rm -f -- /etc/systemd/system/provision-firewall.service && systemctl daemon-reload
