# Loads the firewall rules in the file $1. After $2 seconds the host restores the previous rules, unless the
# new ones are confirmed before that. The timer needs no connection to the host.
command -v nft >/dev/null || { echo 'there is no program nft: install the package nftables' >&2; exit 1; }
nft -c -f "$1" || exit 1
unit=provision-firewall-undo-$(cat /proc/sys/kernel/random/uuid) || exit 1
systemd-run --quiet --collect --unit="$unit" --on-active="$2" --timer-property=AccuracySec=1s --setenv=PATH="$PATH" \
    sh -c "$previous" || exit 1
# The timers of earlier attempts would remove the rules of this one.
for old in $(systemctl list-units --plain --no-legend --all 'provision-firewall-undo-*' | cut -d' ' -f1); do
    case $old in "$unit".*) ;; *) systemctl stop "$old" 2>/dev/null ;; esac
done
nft -f "$1"
