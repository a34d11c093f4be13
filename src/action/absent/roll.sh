# roll NAMESPACE NAME SKIPPED SECONDS: waits for the rollout of a DaemonSet. Its controller counts the pod of an absent
# node as unavailable and replaces no other, so then the old pods are deleted here, one after the other. SECONDS is the
# time without progress.
roll() {
    seen='' last=''
    until kubectl -n "$1" rollout status "daemonset/$2" --timeout=2s >/dev/null 2>&1; do
        all=$(daemon_pods "$1" "$2" "$3") || all=
        left=$(printf '%s\n' "$all" | grep -c '^old ')
        [ -n "$seen" ] && { [ -z "$all" ] || [ "$left" -ge "$seen" ]; } || { seen=$left; until=$(($(date +%s) + $4)); }
        [ "$(date +%s)" -lt "$until" ] || { printf '%s\n' "the rollout of $2 does not continue:" "$all" | grep -v '^ready ' >&2; return 1; }
        sleep 1
        printf '%s\n' "$all" | grep -q '^absent ' || continue
        ! printf '%s\n' "$all" | grep -qE '^(ending|starting) ' || continue
        # The successor of the last pod may not exist yet.
        [ -z "$last" ] || printf '%s\n' "$all" | cut -d' ' -f3 | grep -qxF "$last" || continue
        next=$(printf '%s\n' "$all" | grep '^old ' | head -n 1)
        [ -n "$next" ] || return 0
        last=${next##* } next=${next#* }
        kube -n "$1" delete pod "${next% *}" --ignore-not-found --wait=false >/dev/null || last=
    done
}
