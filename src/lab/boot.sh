# The first process of every node. It gives the container what a host has, and then runs its arguments.
set -eu
mount --make-rshared /

# Docker mounts these files, and a host has ordinary ones. Its own name server would reach the internet.
if [ "${container:-}" = docker ]; then
    for file in hosts hostname resolv.conf; do umount /etc/$file; done
    [ -s /etc/hosts ] || printf '127.0.0.1 localhost\n::1 localhost\n' >/etc/hosts
    uname -n >/etc/hostname
    [ -L /etc/resolv.conf ] || echo 'nameserver 198.51.100.53' >/etc/resolv.conf
fi

# The nodes share their image and the firmware of this machine, and each needs an identity of its own.
uuid=/var/lib/lab-product-uuid
if [ ! -s $uuid ]; then
    rm -f /etc/ssh/ssh_host_* /etc/machine-id
    : >/etc/machine-id
    cat /proc/sys/kernel/random/uuid >$uuid
fi
[ ! -e /sys/class/dmi/id/product_uuid ] || mount --bind -o ro $uuid /sys/class/dmi/id/product_uuid

exec "$@"
