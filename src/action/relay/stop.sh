# The program has the name of a temporary file, so a reset removes it too. /var and /run may be mounted noexec.
program=/usr/local/bin/.relay.provision-server order=/run/provision/relay.json unit=provision-relay.service
stop() {
    systemctl stop $unit 2>/dev/null
    ! systemctl -q is-active $unit && rm -f -- $program $order
}
