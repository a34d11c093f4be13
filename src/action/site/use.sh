# What the scripts for a file of the site share. The command `run` and the restart of `unit` follow a change of the file.
path='' record='' unit='' run='' from='' digest='' owner='' mode=''
for argument; do
    case $argument in
    path=*) path=${argument#*=} ;;
    record=*) record=${argument#*=} ;;
    unit=*) unit=${argument#*=} ;;
    run=*) run=${argument#*=} ;;
    from=*) from=${argument#*=} ;;
    digest=*) digest=${argument#*=} ;;
    owner=*) owner=${argument#*=} ;;
    mode=*) mode=${argument#*=} ;;
    *) refuse_argument "$argument" ;;
    esac
done
is_there() { [ -e "$1" ] || [ -L "$1" ]; }
# copy FROM TO: copies a file or a link atomically, with its owner and mode.
copy() {
    remove_partial "$2"
    _copy=$(beside "$2") && rm -f -- "$_copy" && cp -a -- "$1" "$_copy" && sync -- "${2%/*}/" && mv -fT -- "$_copy" "$2"
}
# restore COPY: replaces the file by COPY, or removes it when there is no such copy.
restore() {
    if is_there "$1"; then copy "$1" "$path"; return; fi
    [ "$path" != "/etc/systemd/system/$unit" ] || systemctl -q disable --now "$unit"
    rm -f -- "$path"
}
is_private() {
    [ -f "$1" ] || return 1
    case $(stat -L -c %a -- "$1") in *[4567]) grep -qs 'PRIVATE KEY' -- "$1" ;; esac
}
private=
! is_private "$path" || private=yes
# Whether a file of the site on this host is secret. A command or a unit may read any of them, and quote it when it fails.
has_private() {
    for _record in "$record" "${record%/*}"/%*; do
        [ -n "$private" ] || ! is_private "$(printf '%s\n' "${_record##*/}" | tr % /)" || private=yes
    done
    [ -n "$private" ]
}
# explain TEXT: the only way in which the output of a command or a unit reaches the error.
explain() {
    if ! has_private; then
        [ -z "$1" ] || printf '%s\n' "$1" >&2
    elif [ -n "$1" ]; then
        _log=/run/provision/site-file.log
        mkdir -p "${_log%/*}" && (umask 077 && printf '%s\n' "$1" >>"$_log")
        echo "the output may quote a private file, so it is only in $_log on the host" >&2
    fi
}
# use VERB: runs the command $run, and restarts the unit $unit with this verb of systemctl.
use() {
    [ -z "$run" ] || _output=$(sh -c "$run" </dev/null 2>&1) || { explain "$_output"; return 1; }
    case $path in /etc/systemd/*) systemctl daemon-reload || return 1 ;; esac
    [ -n "$unit" ] || return 0
    # provision starts these two when a host joins.
    case $1:$unit in try-restart:* | *:kubelet.service | *:containerd.service)
        systemctl -q is-active "$unit" || systemctl -q is-failed "$unit" || [ -n "${broken:-}" ] || return 0
        [ "$unit" != kubelet.service ] || [ -e /var/lib/kubelet/config.yaml ] || return 0 ;;
    esac
    if [ "$path" = "/etc/systemd/system/$unit" ]; then
        is_there "$path" || return 0
        systemctl -q enable "$unit" || return 1
    fi
    systemctl reset-failed "$unit" 2>/dev/null
    # A service that dies right after its start is not started.
    systemctl restart "$unit" && sleep 1 && case $(systemctl is-active "$unit") in active | inactive) return 0 ;; esac
    explain "$(journalctl --no-pager -q -n 8 -o cat -u "$unit" 2>/dev/null | cut -c1-300)"
    echo "$unit did not start: see journalctl -u $unit on the host" >&2
    broken=yes
    return 1
}
