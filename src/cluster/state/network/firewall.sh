# The firewall that decides what comes in to this host, and whether it lets all in: "firewalld", "ufw", "nftables FAMILY
# TABLE CHAIN", "iptables", or nothing. Only what drops or rejects is named, and not the rules of provision.
if systemctl is-active --quiet firewalld.service 2>/dev/null; then
    echo firewalld
elif command -v ufw >/dev/null && grep -qi '^ENABLED=yes' /etc/ufw/ufw.conf 2>/dev/null; then
    echo ufw
elif command -v iptables >/dev/null && iptables -w 5 -S INPUT 2>/dev/null | grep -qE '^-P INPUT DROP|-j (DROP|REJECT)'; then
    echo iptables
elif command -v nft >/dev/null; then
    # The first chain at the input hook whose policy is drop, or that has a rule that drops or rejects.
    nft list ruleset 2>/dev/null | {
        family='' table='' chain='' input=
        while read -r a b c d; do
            case $a in
            table) family=$b table=$c ;;
            chain) chain=$b input= ;;
            '}') input= ;;
            esac
            line=" $a $b $c $d"
            case $line in *"hook input"*) input=1 ;; esac
            [ "$table" != provision ] || continue
            case $input$line in 1*"policy drop"* | 1*" drop"* | 1*" reject"*) echo "nftables $family $table $chain"; break ;; esac
        done
    }
fi
exit 0
