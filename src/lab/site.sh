# The first process of a node that imitates a host of a site. $1 the kind of host, $2 its address; the other arguments
# are the command of init. The first start configures the host.
set -eu
kind=$1 address=$2
shift 2
at_boot() { systemctl --quiet --root=/ enable "$@"; }

# Like a minimal RHEL with the STIG.
rhel() {
    at_boot firewalld.service NetworkManager.service NetworkManager-wait-online.service
    (umask 077 && cat >/etc/NetworkManager/system-connections/eth0.nmconnection) <<END
[connection]
id=eth0
type=ethernet
interface-name=eth0
[ipv4]
method=manual
address1=$address/24
[ipv6]
method=ignore
END
    # Debian, unlike RHEL, does not let NetworkManager manage veth devices.
    printf '[device-site]\nmatch-device=interface-name:eth0\nmanaged=1\n' >/etc/NetworkManager/conf.d/site.conf
    cat >/etc/ssh/sshd_config.d/fips.conf <<END
KexAlgorithms ecdh-sha2-nistp256,ecdh-sha2-nistp384,ecdh-sha2-nistp521,diffie-hellman-group16-sha512
HostKeyAlgorithms ecdsa-sha2-nistp256,rsa-sha2-256,rsa-sha2-512
PubkeyAcceptedAlgorithms ecdsa-sha2-nistp256,rsa-sha2-256,rsa-sha2-512
Ciphers aes256-gcm@openssh.com,aes256-ctr,aes128-gcm@openssh.com,aes128-ctr
MACs hmac-sha2-256-etm@openssh.com,hmac-sha2-512-etm@openssh.com,hmac-sha2-256,hmac-sha2-512
END
    echo 'net.ipv4.ip_forward = 0' >/etc/sysctl.d/99-hardening.conf
    for disk in containerd kubelet etcd; do
        mkdir -p "/var/disks/$disk/lost+found" "/var/lib/$disk"
        echo "/var/disks/$disk /var/lib/$disk none bind 0 0" >>/etc/fstab
    done
    ln -sf bash /usr/bin/sh
    rm /usr/bin/tar
}

# Like Ubuntu 25.10 from a cloud image.
ubuntu() {
    cat >/etc/systemd/system/cloud-init.service <<'END'
[Unit]
Description=Writes /etc/hosts at every boot, as cloud-init does with manage_etc_hosts
Before=network-online.target ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'printf "127.0.1.1 %H\n127.0.0.1 localhost\n" >/etc/hosts'
[Install]
WantedBy=multi-user.target
END
    mkdir -p /etc/cloud/cloud.cfg.d
    echo 'manage_etc_hosts: true' >/etc/cloud/cloud.cfg.d/50-site.cfg
    printf '[Match]\nName=eth0\n[Network]\nAddress=%s/24\nIPv6AcceptRA=no\n' "$address" >/etc/systemd/network/10-eth0.network
    at_boot cloud-init.service systemd-networkd.service systemd-resolved.service ufw.service
    ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
    ufw logging off >/dev/null
    ufw allow 22/tcp >/dev/null
    sed -i 's/^ENABLED=.*/ENABLED=yes/' /etc/ufw/ufw.conf
    printf 'Defaults secure_path="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"\n@includedir /etc/sudoers.d\n' >/etc/sudoers
    ln -sf sudo-rs /usr/bin/sudo
    for program in /usr/lib/cargo/bin/coreutils/*; do
        [ ! -e "/usr/bin/${program##*/}" ] || [ "${program##*/}" = hostname ] || ln -sf "$program" /usr/bin/
    done
}

# An account with tcsh that prints text at every login, and a name server without a route to it.
tcsh() {
    usermod -s /usr/bin/tcsh admin
    printf 'echo "Authorised use only"\necho "You have mail" >/dev/stderr\necho -n "Last login: never"\n' >/home/admin/.cshrc
    echo 'All activity is recorded' >/etc/issue.net
    echo 'Banner /etc/issue.net' >/etc/ssh/sshd_config.d/banner.conf
    echo 'nameserver 198.51.100.53' >/etc/resolv.conf
}

if [ ! -e /home/admin ]; then
    systemctl --quiet --root=/ disable firewalld.service NetworkManager.service ufw.service systemd-resolved.service \
        systemd-networkd.service
    # udev would manage the devices of the machine that runs the lab.
    systemctl --quiet --root=/ mask systemd-udevd.service systemd-udev-trigger.service
    useradd -m -s /bin/bash admin
    rm -f /etc/resolv.conf
    : >/etc/resolv.conf
    "$kind"
fi
[ "$kind" != rhel ] || mount -o remount,noexec /tmp
# With a writable /sys, NetworkManager and networkd wait for udev.
mount -o remount,bind,ro /sys
# As on a server, whatever the machine that runs the lab has.
echo 0 >/proc/sys/net/ipv4/ip_forward
exec "$@"
