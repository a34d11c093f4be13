# Prints the programs that manage the network of this host, and "passes-pods" when its firewall passes the packets of
# the pod networks that the arguments name. It reads files, because firewall-cmd and ufw take a second to start.
for unit in NetworkManager systemd-networkd; do
    ! systemctl is-active --quiet "$unit.service" 2>/dev/null || echo "$unit"
done
[ ! -e /etc/provision/firewall-added ] || echo own-rules
passes=yes
if systemctl is-active --quiet firewalld.service 2>/dev/null; then
    echo firewalld
    zones=$(grep -ls 'target="ACCEPT"' /etc/firewalld/zones/*.xml)
    # shellcheck disable=SC2086 # The names of zones contain no white space.
    for pods; do [ -n "$zones" ] && grep -qF -e "address=\"$pods\"" -e 'name="cni0"' $zones || passes=; done
    ! grep -qsx DefaultZone=trusted /etc/firewalld/firewalld.conf || passes=yes
elif command -v ufw >/dev/null && grep -qis '^ENABLED=yes' /etc/ufw/ufw.conf; then
    echo ufw
    for pods; do grep -qsF -- "-user-forward -s $pods -j ACCEPT" /etc/ufw/user.rules /etc/ufw/user6.rules || passes=; done
    ! grep -qs '^DEFAULT_FORWARD_POLICY="ACCEPT"' /etc/default/ufw || passes=yes
fi
[ -z "$passes" ] || echo passes-pods
