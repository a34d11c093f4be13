# Changes a static pod of the API endpoint, and ends when the new one serves.
# $1 its name, $2 the node, $3 a timeout in seconds, $4 the port on which it listens, $5 the path and $6 the mode of its
# configuration. The last three may be empty. $7 (optional) the manifest of the balancer that it replaces. Standard input has three lines in base64: the manifest, the configuration, and
# the manifest of the pod $1-next, which listens on the same port meanwhile (SO_REUSEPORT).
name=$1 node=$2 limit=$3 port=$4 config=$5 mode=$6 replaces=$7
manifest=/etc/kubernetes/manifests/$name.yaml next=/etc/kubernetes/manifests/$name-next.yaml next_config=/etc/provision/$name-next.cfg
mkdir -p /run/provision /etc/provision "${manifest%/*}" && exec 9>/run/provision/endpoint.lock || exit 1
flock -w "$limit" 9 || { echo "another run is still changing $name on this host: wait until it has ended" >&2; exit 1; }
t=$(mktemp -d /run/provision/endpoint.XXXXXX) || exit 1
# The kernel resets the connections in the queue of a listener that closes. With this setting, Linux 5.14 and later moves
# them to the other listener of the port.
migrate=/proc/sys/net/ipv4/tcp_migrate_req changed=
trap 'rm -rf "$t"; [ -z "$changed" ] || echo 0 >$migrate' EXIT
for f in manifest config next; do read -r line && printf %s "$line" | base64 -d >"$t/$f" || exit 1; done
if [ -s "$t/next" ] && grep -qsx 0 $migrate && echo 1 >$migrate; then changed=yes; fi
# Whether the container of the process $1 listens. A haproxy that is stopping still runs, but has closed its port.
listens() {
    own=$(readlink "/proc/$1/ns/pid") || return 1
    for p in $(ss -Hltnp "sport = :$port" | grep -o 'pid=[0-9]*'); do
        [ "$(readlink "/proc/${p#pid=}/ns/pid")" != "$own" ] || return 0
    done
    return 1
}
# Prints the containers of the pod $1 that serve.
serving() {
    label='labels."io.kubernetes'
    for id in $(ctr -n k8s.io containers ls -q "$label.container.name\"==$1,$label.pod.name\"==\"$1-$node\""); do
        pid=$(ctr -n k8s.io tasks ls | awk -v id="$id" '$1 == id && $3 == "RUNNING" { print $2 }')
        if [ -n "$pid" ] && { [ -z "$port" ] || listens "$pid"; }; then echo "$id"; fi
    done
}
# started POD [OLD]: whether another container than OLD serves. One without a port must keep running while it takes part in
# the election.
started() {
    now=$(serving "$1")
    [ -n "$now" ] && [ "$now" != "$2" ] && { [ -n "$port" ] || { sleep 5 && [ "$(serving "$1")" = "$now" ]; }; }
}
stopped() { [ -z "$(serving "$1")" ]; }
answers() {
    k=/etc/kubernetes/admin.conf
    [ -s $k ] || k=/etc/kubernetes/kubelet.conf
    kubectl --kubeconfig $k --request-timeout=3s get --raw /readyz >/dev/null 2>&1
}
# Without a kubelet no pod changes, and a later step may repair the kubelet. So nothing is awaited then.
await() {
    until=$(($(date +%s) + limit))
    while systemctl -q is-active kubelet.service && ! "$@"; do
        [ "$(date +%s)" -lt $until ] || return 1
        sleep 0.3
    done
}
# fail POD MESSAGE
fail() {
    tail -qn 10 /var/log/pods/kube-system_"$1-$node"_*/*/*.log >&2 2>/dev/null
    echo "$2" >&2
    exit 1
}
write() { { [ -z "$config" ] || put "$t/config" "$config" "$mode"; } && put "$t/manifest" "$manifest" 0600 || exit 1; }

# Not every host has cmp.
is_same() { [ -e "$2" ] && [ "$(cat "$1")" = "$(cat "$2")" ]; }

old=$(serving "$name")
if answers; then answered=yes; else answered=; fi
# The second file exists while a replacement may have to be rolled back. It has the path of the previous balancer, and
# whether the API answered through it.
saved=/etc/provision/replaced-balancer.yaml unfinished=/etc/provision/replacing-balancer
if [ -n "$replaces" ] && [ -e "$replaces" ] && ! is_same "$t/manifest" "$replaces" && [ ! -e $unfinished ]; then
    put "$replaces" $saved && echo "$replaces $answered" >"$t/unfinished" && put "$t/unfinished" $unfinished 0600 || exit 1
fi
if [ "$name" = haproxy ] && [ -e $unfinished ]; then
    read -r replaces answered <$unfinished || exit 1
    # That balancer does not share its port, so the node lacks the API for some seconds.
    [ "$replaces" = "$manifest" ] && ! is_same "$t/manifest" "$manifest" || old=
    [ "$limit" -lt 60 ] || limit=60
    write && { [ "$replaces" = "$manifest" ] || rm -f "$replaces"; } || exit 1
    if ! await started "$name" "$old" || { [ -n "$answered" ] && ! await answers; }; then
        put "$saved" "$replaces" && { [ "$replaces" = "$manifest" ] || rm -f "$manifest"; } || exit 1
        # Without the API, a kubelet that runs does not start a static pod again that it has ended before.
        systemctl restart kubelet
        rm -f $unfinished
        fail "$name" "$name does not serve the API; $replaces was restored"
    fi
    rm -f $unfinished || exit 1
    old=
elif is_same "$t/manifest" "$manifest"; then
    old=
elif [ -s "$t/next" ] && [ -n "$old" ]; then
    # An interrupted run may have left another one.
    before=$(is_same "$t/next" "$next" || serving "$name-next")
    put "$t/config" "$next_config" "$mode" && put "$t/next" "$next" 0600 || exit 1
    if ! await started "$name-next" "$before"; then
        (fail "$name-next" "$name does not start with the new configuration and image; the running one was not changed")
        rm -f "$next" "$next_config"
        exit 1
    fi
fi
write
await started "$name" "$old" || fail "$name" "no new container of $name serves"
if [ -e "$next" ]; then
    rm -f "$next" || exit 1
    await stopped "$name-next" || fail "$name-next" "$name-next does not stop"
fi
rm -f "$next_config"
[ -z "$answered" ] || await answers || fail "$name" "the API answered through the endpoint before this change, and does not answer now"
