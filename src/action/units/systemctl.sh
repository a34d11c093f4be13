# $1 the unit, $2 "yes" to enable it (otherwise it is disabled), $3 "run" to restart it, "start" to start it
# unless it runs, or "stop" to stop it.
u=$1
# Both commands read the files of the unit, and would reload systemd themselves.
if [ "$2" = yes ]; then systemctl --quiet enable --no-reload "$u"; else systemctl --quiet disable --no-reload "$u"; fi || exit 1
systemctl daemon-reload || exit 1
case $3 in
    stop) systemctl stop "$u" ;;
    run | start)
        [ "$3" = run ] || ! systemctl is-active --quiet "$u" || exit 0
        [ "$u" != kubelet.service ] || end_static_pods_before_new_kubelet
        systemctl reset-failed "$u" 2>/dev/null
        systemctl restart "$u" || { journalctl --no-pager -n 15 -u "$u" >&2 2>/dev/null; exit 1; }
        # A service that dies right after its start is not started.
        for i in 1 2 3 4 5; do
            sleep 0.2
            systemctl is-active --quiet "$u" || { journalctl --no-pager -n 15 -u "$u" >&2 2>/dev/null; exit 1; }
        done ;;
esac
