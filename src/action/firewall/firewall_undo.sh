# Restores the previous firewall rules without waiting for the timer.
sh -c "$previous" || exit 1
systemctl stop 'provision-firewall-undo-*' 2>/dev/null
exit 0
