# The command that restores the previous firewall rules: those of the file, or none. systemd reads it as one word of a unit,
# so it has no dollar sign and no percent sign.
previous='nft -f /etc/provision/firewall.nft 2>/dev/null || nft delete table inet provision'
