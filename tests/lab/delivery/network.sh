# shellcheck shell=bash disable=SC2154 # delivery.sh sets these variables
# A part of delivery.sh: Calico.

# Like that of a storage network, it does not lead to the other nodes. Calico's own default would select it.
add_second_interface() { # NODE...
    local node host=0
    for node; do
        host=$((host + 1))
        on "$node" 'cat >/etc/systemd/system/storage-link.service && systemctl enable -q --now storage-link' <<<"[Unit]
Before=containerd.service
[Service]
Type=oneshot
ExecStart=ip link add storage0 index 900 up type veth peer name switch0
ExecStart=ip link set switch0 up
ExecStart=ip address add 198.18.0.$host/24 dev storage0
[Install]
WantedBy=multi-user.target"
    done
}

# A client on every node requests the application. It needs no DNS, so only the pod network can refuse it.
start_clients() { # NAME
    local script='while sleep 1; do timeout 5 wget -qO /dev/null "http://$WEB_SERVICE_HOST" && echo served || echo refused; done 2>/dev/null'
    pod "$1" "$script" '.spec.tolerations = [{operator: "Exists"}] | '"$as_daemon_set" | k -n shop apply -f -
    k -n shop rollout status "daemonset/$1" --timeout 5m
}

all_were() { # RESULT CLIENT TIME: the results of that client on every node since that time
    k -n shop logs -l "app=$2" --since-time "$3" --tail -1 --prefix --timestamps >"$2.log"
    say "$(grep -c " $1$" "$2.log") of $(wc -l <"$2.log") requests of a $2 were $1"
    [ "$(cut -d' ' -f1 "$2.log" | sort -u | wc -l)" = ${#nodes[@]} ] || fail "a $2 sent no request"
    ! grep -v " $1$" "$2.log" || fail "not all were $1"
}

policies_hold_during() { # COMMAND...
    local begun
    begun=$(date -u +%FT%TZ)
    "$@"
    all_were refused stranger "$begun"
    all_were served friend "$begun"
}

network() {
    local selected
    selected=$(k get nodes -o json | jq -r '.items[].metadata.annotations["projectcalico.org/IPv4Address"]')
    [ "$(grep -cF "${site%1}" <<<"$selected")" = ${#nodes[@]} ] || fail "Calico uses other addresses: $selected"

    start_clients friend
    start_clients stranger
    policies_hold_during sleep 15
}
