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

network() {
    local selected
    selected=$(k get nodes -o json | jq -r '.items[].metadata.annotations["projectcalico.org/IPv4Address"]')
    [ "$(grep -cF "${site%1}" <<<"$selected")" = ${#nodes[@]} ] || fail "Calico uses other addresses: $selected"

    start_clients friend
    start_clients stranger
    policies_hold_during sleep 15
}
