u=$1 id=$2 mode=$3
d=/run/provision; umask 077; mkdir -p "$d" || exit 1
f="$d/$u"
alive() { case $(systemctl show -p ActiveState --value "$u.service" 2>/dev/null) in active | activating | deactivating) return 0 ;; *) return 1 ;; esac; }
known() { [ "$(systemctl show -p LoadState --value "$u.service" 2>/dev/null)" != not-found ]; }
unseen() { [ -e "$f.exit" ] && [ ! -e "$f.seen" ]; }
if [ "$(cat "$f.id" 2>/dev/null)" = "$id" ]; then cat >/dev/null
elif { alive && [ ! -e "$f.seen" ]; } || unseen; then cat >/dev/null; echo "$id" >"$f.id"
elif [ "$mode" = follow ]; then
    cat >/dev/null; echo "the connection was lost while $u.service ran, and the host has no record of it any more (was it rebooted?)" >&2; exit 125
else
    n=0; while known && [ $n -lt 200 ]; do systemctl reset-failed "$u.service" 2>/dev/null; sleep 0.1; n=$((n + 1)); done
    rm -f "$f.out" "$f.err" "$f.exit" "$f.seen" "$f.in" "$f.run" "$f.id"
    cat >"$f.in" && printf '%s\n' "$4" >"$f.run" || exit 1
    echo "$id" >"$f.id"
    systemd-run --quiet --collect --unit="$u" --service-type=exec --setenv=PATH="$PATH" --setenv=HOME="$HOME" \
        sh -c 'f=$1; sh "$f.run" <"$f.in" >"$f.out" 2>"$f.err"; echo $? >"$f.exit.partial"; rm -f "$f.in" "$f.run"; mv "$f.exit.partial" "$f.exit"' sh "$f" ||
        { rm -f "$f.in" "$f.run" "$f.id"; exit 1; }
fi
n=0
while [ ! -e "$f.exit" ]; do
    # Asking systemd costs several times as much as the rest of the loop.
    if [ $(((n += 1) % 10)) = 1 ] && ! alive; then sleep 1; [ -e "$f.exit" ] && break; rm -f "$f.id" "$f.in" "$f.run"; echo "the unit $u.service ended without an exit status (was the host rebooted?)" >&2; cat "$f.err" >&2 2>/dev/null; exit 125; fi
    sleep 0.2
done
cat "$f.out" && : >"$f.seen"
cat "$f.err" >&2 2>/dev/null
exit "$(cat "$f.exit")"
