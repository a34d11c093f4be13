# Changes the settings of containerd.
# $1 "try" to install the configuration $3 and the unit $4, "back" to roll back, "done" to delete the rollback files; $2
# the directory of these files.
mode=$1 kept=$2 config=/etc/containerd/config.toml unit=/etc/systemd/system/containerd.service
umask 077
# containerd answers, and its CRI plugin accepted the configuration.
up() {
    systemctl -q enable --no-reload containerd
    systemctl daemon-reload || return 1
    systemctl reset-failed containerd 2>/dev/null
    systemctl restart containerd || return 1
    n=0
    while [ $n -lt 30 ]; do
        systemctl -q is-active containerd || return 1
        case $(timeout 10 ctr plugins ls 2>/dev/null | grep '^io.containerd.grpc.v1 *cri ') in
        *" ok"*) return 0 ;;
        *" error"*) return 1 ;;
        esac
        n=$((n + 1))
        sleep 1
    done
    return 1
}
case $mode in
try)
    # After an interruption from here on, the next run repeats the whole change and keeps the rollback files.
    if [ ! -e "$kept" ]; then
        mkdir -p "${kept%/*}" && new=$(mktemp -d "$kept.provision-XXXXXX") || exit 1
        for f in "$config" "$unit"; do
            [ ! -e "$f" ] || { cp -- "$f" "$new/" && sync "$new/${f##*/}"; } || exit 1
        done
        mv -T "$new" "$kept" || exit 1
    fi
    put "$3" "$config" 644 && put "$4" "$unit" 644 || exit 1
    # In containerd 1, a table of a plugin in an imported file replaces the whole table, and new pods would not start.
    if grep -q /usr/local/sbin/runc "$config" && all=$(containerd --config "$config" config dump 2>/dev/null); then
        case $all in
        */usr/local/sbin/runc*) ;;
        *)
            echo "a file that $config imports, as from /etc/containerd/conf.d, replaces the settings of CRI:" \
                "move its settings to runtime.containerd_config and remove it" >&2
            exit 1
            ;;
        esac
    fi
    up && exit 0
    journalctl --no-pager -q -n 8 -o cat -u containerd 2>/dev/null | cut -c1-300 >&2
    echo "containerd does not answer with the new settings" >&2
    exit 1
    ;;
back)
    for f in "$config" "$unit"; do
        # Before its adoption, a node may have had only the unit of a package.
        if [ -e "$kept/${f##*/}" ]; then put "$kept/${f##*/}" "$f" 644; elif [ -d "$kept" ]; then rm -f "$f"; fi || exit 1
    done
    set_newer_drop_ins_aside || exit 1
    up || { echo "containerd does not answer with the previous settings either" >&2; exit 1; }
    ;;
esac
# The directory is renamed first, so that a rollback never uses a partly deleted one.
[ ! -e "$kept" ] || mv -T "$kept" "$(mktemp -d "$kept.provision-XXXXXX")" || exit 1
remove_tree "$kept".provision-*
