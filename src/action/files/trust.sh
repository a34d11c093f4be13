# trust PROGRAM...: makes fapolicyd trust these programs as they are now, on a host that has provision's trust file.
# fapolicyd reads one entry for each path, so the entry changes together with the program.
trust_file=/etc/fapolicyd/trust.d/provision
trust() {
    [ -e $trust_file ] || return 0
    _entries=$(cat $trust_file) && _last='' || return 1
    for _program; do
        [ -f "$_program" ] && [ -x "$_program" ] || continue
        _program=$(readlink -f -- "$_program") && _last="$_program $(stat -c %s -- "$_program") $(sha256 "$_program")" || return 1
        _entries=$(printf '%s\n' "$_entries" | awk -v path="$_program" '$1 != path' && echo "$_last")
    done
    [ -n "$_last" ] || return 0
    # fapolicyd reads every file in trust.d, so the temporary one is elsewhere.
    _new=$(beside /etc/fapolicyd/provision) && printf '%s\n' "$_entries" >"$_new" && chmod 644 "$_new" && sync "$_new" &&
        mv -fT "$_new" $trust_file || return 1
    systemctl -q is-active fapolicyd || return 0
    # The command returns before the daemon has read the files. With `debdb`, it first computes the digests of all files of
    # all packages. The steps that call this function end after 300 seconds.
    _until=$(($(date +%s) + 240))
    timeout 30 fapolicyd-cli --update >&2 && while [ "$(date +%s)" -lt $_until ]; do
        if fapolicyd-cli --dump-db 2>/dev/null | grep -qF " $_last"; then return 0; fi
        sleep 1
    done
    # Without the entry, the next plan repeats the step.
    sed -i '$d' $trust_file
    echo "fapolicyd did not load $trust_file: it needs version 1.1 or later, and has 240 seconds; see \`journalctl -u fapolicyd\`" >&2
    return 1
}
