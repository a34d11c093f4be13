# Keeps what /etc/provision/network.conf lists, because other programs remove it: the kernel deletes routes when a link
# goes down, firewalls flush rules, and cloud-init writes /etc/hosts. $1 is "once", "watch", "hosts" or "remove".
# "watch" follows changes of the file, so a node that joins or leaves restarts nothing on the others.
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
set -f
# The number that marks our routes, and the name of our chain.
proto=113 chain=PROVISION-PODS
routes='' count=0 services='' sysctls='' name='' families='' rules_4='' rules_6='' reported=''
known=$(sha256sum </etc/provision/network.conf)
while read -r what a b c _; do
    case $what$b in
    routevia) routes="$routes $a=$c" count=$((count + 1)) ;;
    routefrom) services="$services $a=$c" ;;
    forward) sysctls="$sysctls /proc/sys/$(printf %s "$a" | tr . /)" ;;
    endpoint) name=$a ;;
    masquerade) case $a in *:*) rules_6="$rules_6 !=$a" ;; *) rules_4="$rules_4 !=$a" ;; esac ;;
    except) case $a in *:*) rules_6="$rules_6 $a" ;; *) rules_4="$rules_4 $a" ;; esac ;;
    esac
done </etc/provision/network.conf || exit 1
case "$routes" in *:*) families='-4 -6' ;; *) families=-4 ;; esac

ours() { for family in $families; do ip "$family" route show proto $proto; done; }

pod_routes() {
    now=$(ours)
    [ "$now" != "${complete-none}" ] || return 0
    for route in $routes; do echo "route replace ${route%=*} via ${route#*=} proto $proto"; done | ip -force -batch -
    ours | while read -r to how _; do
        case "$how $routes $services" in
        *" $to="*) ;;
        *) ip route del "$to" proto $proto ;;
        esac
    done
    now=$(ours)
    [ "$(printf '%s\n' "$now" | grep -c ' via ')" != $count ] || complete=$now
}

# The kernel needs a route to the address of a Service before kube-proxy replaces that address, so no packet follows this
# route. A default route, or one of the pod network, has the same effect.
service_routes() {
    for route in $services; do
        to=${route%=*} from=${route#*=}
        ! ip route get "${to%/*}" >/dev/null 2>&1 || continue
        device=$(ip -o address show to "$from" | { read -r _ device _ && echo "$device"; }) &&
            ip route replace "$to" dev "$device" src "$from" proto $proto metric 4096
    done
}

forwarding() {
    for file in $sysctls; do
        # dash gets one character of such a file, and reports its end.
        read -r value <"$file"
        [ "$value" = 1 ] || echo 1 >"$file"
    done
}

# While a host joins, its block has other lines, which provision writes.
endpoint() {
    [ -n "$name" ] && [ -e /etc/provision/joined ] && ! grep -qx '# BEGIN provision api endpoint' /etc/hosts || return 0
    [ -z "$(tail -c 1 /etc/hosts)" ] || echo >>/etc/hosts
    printf '# BEGIN provision api endpoint\n127.0.0.1 %s\n# END provision api endpoint\n' "$name" >>/etc/hosts
}

# $1 iptables or ip6tables, then the rules: "!=NETWORK" for the pods of this node, and the destinations that see their
# addresses. Without pods, it removes the chain.
masquerade() {
    tool=$1
    shift
    case " $*" in
    *' !='*) ;;
    *)
        "$tool" -w 5 -t nat -S $chain >/dev/null 2>&1 || return 0
        while "$tool" -w 5 -t nat -D POSTROUTING -j $chain 2>/dev/null; do :; done
        "$tool" -w 5 -t nat -F $chain && "$tool" -w 5 -t nat -X $chain
        return
        ;;
    esac
    {
        printf '*nat\n:%s - [0:0]\n' $chain
        for rule; do
            case $rule in
            '!='*) echo "-A $chain ! -s ${rule#*=} -j RETURN" ;;
            *) echo "-A $chain -d $rule -j RETURN" ;;
            esac
        done
        echo "-A $chain -j MASQUERADE --random-fully"
        "$tool" -w 5 -t nat -C POSTROUTING -j $chain 2>/dev/null || echo "-A POSTROUTING -j $chain"
        echo COMMIT
    } | "$tool-restore" -w 5 --noflush
}

has_rules() {
    "$1" -w 5 -t nat -C POSTROUTING -j $chain && "$1" -w 5 -t nat -C $chain -j MASQUERADE --random-fully
} 2>/dev/null

# shellcheck disable=SC2086 # The rules are words.
case $1 in
hosts) endpoint ;;
once)
    # The file of provision names the interfaces of pods, which NetworkManager must not manage.
    [ ! -e /etc/NetworkManager/conf.d/90-provision.conf ] || timeout 10 nmcli general reload conf 2>/dev/null
    forwarding; pod_routes; service_routes; endpoint
    masquerade iptables $rules_4
    masquerade ip6tables $rules_6
    ;;
watch)
    # An error repeats while a link is down, so the journal gets only the first.
    errors=/run/provision-network/errors turn=0
    while :; do
        sum=$(sha256sum </etc/provision/network.conf) || exit 1
        [ "$sum" = "$known" ] || exec sh "$0" watch changed
        {
            forwarding; pod_routes; service_routes; endpoint
            # iptables is slow on a node with many Services.
            if [ "$turn$2" = 0changed ]; then
                masquerade iptables $rules_4
                masquerade ip6tables $rules_6
            elif [ $((turn % 5)) = 0 ]; then
                [ -z "$rules_4" ] || has_rules iptables || masquerade iptables $rules_4
                [ -z "$rules_6" ] || has_rules ip6tables || masquerade ip6tables $rules_6
            fi
        } 2>$errors
        read -r error <$errors
        [ -z "$error" ] || [ "$error" = "$reported" ] || echo "$error" >&2
        reported=$error turn=$((turn + 1))
        sleep 2
    done
    ;;
remove)
    ip -4 route flush proto $proto
    ip -6 route flush proto $proto
    for route in $services; do ip route del "${route%=*}" proto boot; done 2>/dev/null
    masquerade iptables
    masquerade ip6tables
    ;;
*) exit 64 ;;
esac
