# Argument: $1 the unit. Prints `running`, or the exit status if no run has read it yet, and records that it was
# read. A unit whose status was read has ended, even if systemd still reports it as active.
f=/run/provision/$1
[ ! -e "$f.seen" ] || exit 0
if [ -e "$f.exit" ]; then cat "$f.exit" && : >"$f.seen"; exit; fi
case $(systemctl show -p ActiveState --value "$1.service" 2>/dev/null) in active | activating | deactivating) echo running ;; esac
