# Reads and changes the rules of firewalld and ufw. A rule is "source=ADDRESS" or "port=PORT/tcp" for firewalld, and the
# arguments of the command for ufw. The record has the rules that provision added, each after the name of its firewall.
added=/etc/provision/firewall-added
# Prints the rules of the firewall $1. For firewalld, $2 is "--permanent" for those that apply after a boot.
rules_of() {
    if [ "$1" = ufw ]; then
        said=$(ufw show added) && printf '%s\n' "$said" | sed -n "s/ comment '.*//; s/^ufw //p"
    elif ! rules_from_bus "${2:-}" 2>/dev/null; then
        sources=$(firewall-cmd ${2:+"$2"} --zone=trusted --list-sources) &&
            ports=$(firewall-cmd ${2:+"$2"} --list-ports) || return 1
        for word in $sources; do echo "source=$word"; done
        for word in $ports; do echo "port=$word"; done
    fi
}
# Prints the rules of firewalld from its interface on D-Bus: see firewalld.dbus(5). Each start of firewall-cmd costs half a
# second. $1 is "--permanent" or empty.
rules_from_bus() {
    if [ -z "$1" ]; then
        sources=$(on_bus '' .zone getSources s trusted) && ports=$(on_bus '' .zone getPorts s '') || return 1
    else
        default=$(on_bus '' '' getDefaultZone) && default=${default#*\"} &&
            sources=$(of_stored_zone trusted getSources) && ports=$(of_stored_zone "${default%\"}" getPorts) || return 1
    fi
    # The values are in quotes, and each port is followed by its protocol.
    printf '%s\n' "$sources" | awk -F'"' '{ for (i = 2; i < NF; i += 2) print "source=" $i }'
    printf '%s\n' "$ports" | awk -F'"' '{ for (i = 2; i < NF; i += 4) print "port=" $i "/" $(i + 2) }'
}
on_bus() { # OBJECT INTERFACE METHOD [SIGNATURE ARGUMENT]
    object=/org/fedoraproject/FirewallD1$1 interface=org.fedoraproject.FirewallD1$2
    shift 2
    busctl --auto-start=no --timeout=10 call org.fedoraproject.FirewallD1 "$object" "$interface" "$@"
}
of_stored_zone() { # ZONE METHOD
    stored=$(on_bus /config .config getZoneByName s "$1") && stored=${stored#*/FirewallD1} &&
        on_bus "${stored%\"}" .config.zone "$2"
}
# $1 the firewall, $2 "add" or "remove", $3 rules, one on each line.
# shellcheck disable=SC2086 # A rule of ufw is several words.
change_rules() {
    if [ "$1" = ufw ]; then
        printf '%s\n' "$3" | while read -r rule; do
            case $2:$rule in
            *:) ;;
            add:*) ufw $rule ;;
            *:route*) ufw route delete ${rule#route} ;;
            *) ufw delete $rule ;;
            esac >/dev/null </dev/null || exit 1
        done
        return
    fi
    for kind in source port; do
        options=$(printf '%s\n' "$3" | sed -n "s/^$kind=/--$2-&/p") zone=''
        [ -n "$options" ] || continue
        [ $kind = port ] || zone=--zone=trusted
        if ! systemctl is-active --quiet firewalld.service; then
            # Its option for sources takes one address.
            for option in $options; do firewall-offline-cmd $zone "$option" >/dev/null || return 1; done
        else
            firewall-cmd --permanent $zone $options >/dev/null && firewall-cmd $zone $options >/dev/null || return 1
        fi
    done
}
# Prints the lines of $1 that $2 does not have.
without() { printf '%s\n' "$1" | grep -vxF -e "$2" -e '' || true; }
# Prints the recorded rules of the firewall $1.
recorded() { [ ! -e $added ] || sed -n "s/^$1 //p" $added; }
# Removes the recorded rules, except those in $2 of the firewall $1.
remove_added() {
    for program in firewalld ufw; do
        keep=''
        [ $program != "$1" ] || keep=$2
        gone=$(without "$(recorded $program)" "$keep")
        [ -n "$gone" ] || continue
        # A firewall that was uninstalled has no rules.
        if command -v "$(echo $program | sed 's/firewalld/firewall-cmd/')" >/dev/null; then
            change_rules $program remove "$gone" || return 1
        fi
        without "$(cat $added)" "$(printf '%s\n' "$gone" | sed "s/^/$program /")" >$added.new && mv -f $added.new $added
    done
    [ -s $added ] || rm -f $added
}
