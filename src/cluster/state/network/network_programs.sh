# Prints key=value lines: the programs that manage the network of this host, and whether its firewall passes the packets
# of the pod networks that the arguments name. It reads files, because firewall-cmd and ufw take a second to start.
may_run=yes
runs() { [ $may_run = yes ] && systemctl is-active --quiet "$@" 2>/dev/null; }
runs NetworkManager.service systemd-networkd.service firewalld.service || may_run=no
for unit in NetworkManager systemd-networkd; do
    if runs "$unit.service"; then echo "$unit=yes"; else echo "$unit=no"; fi
done
if [ -e /etc/provision/firewall-added ]; then echo own_rules=yes; else echo own_rules=no; fi
firewall=none passes=yes
if runs firewalld.service; then
    firewall=firewalld
    zones=$(grep -ls 'target="ACCEPT"' /etc/firewalld/zones/*.xml)
    # shellcheck disable=SC2086 # The names of zones contain no white space.
    for pods; do [ -n "$zones" ] && grep -qF -e "address=\"$pods\"" -e 'name="cni0"' $zones || passes=no; done
    ! grep -qsx DefaultZone=trusted /etc/firewalld/firewalld.conf || passes=yes
elif command -v ufw >/dev/null && grep -qis '^ENABLED=yes' /etc/ufw/ufw.conf; then
    firewall=ufw
    for pods; do grep -qsF -- "-user-forward -s $pods -j ACCEPT" /etc/ufw/user.rules /etc/ufw/user6.rules || passes=no; done
    ! grep -qs '^DEFAULT_FORWARD_POLICY="ACCEPT"' /etc/default/ufw || passes=yes
fi
echo "firewall=$firewall"
echo "passes_pods=$passes"
