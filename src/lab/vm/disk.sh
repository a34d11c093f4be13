# Makes the disk of a virtual machine in directory $2 from the root file system $1 (a tar), with the kernel beside it, and
# prints the machine's SSH host key. $3 name, $4 address with prefix length, standard input: the keys that may log in.
set -e
umask 077
base=$1 dir=$2 name=$3 address=$4
keys=$(cat)
root=$(mktemp -d -p "$dir" root.XXXXXX)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
tar -C "$root" --numeric-owner --xattrs -xf "$base"
mv "$root"/boot/vmlinuz-* "$dir/kernel"
mv "$root"/boot/initrd.img-* "$dir/initrd"
umask 022
echo "$name" >"$root/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" >"$root/etc/hosts"
# The site has no name server.
rm -f "$root/etc/resolv.conf"
# A server as it is delivered: with swap.
printf '/dev/vda / ext4 defaults 0 1\n/dev/vdb none swap sw 0 0\n' >"$root/etc/fstab"
printf '[Match]\nName=eth0\n[Network]\nAddress=%s\n' "$address" >"$root/etc/systemd/network/10-lab.network"
chroot "$root" systemctl --quiet enable systemd-networkd ssh
chroot "$root" useradd -m -s /bin/bash admin
install -d -m 700 "$root/home/admin/.ssh"
printf '%s\n' "$keys" >"$root/home/admin/.ssh/authorized_keys"
chroot "$root" chown -R admin:admin /home/admin/.ssh
echo 'admin ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/admin"
ssh-keygen -q -A -f "$root" >/dev/null
rm -f "$dir/disk" "$dir/swap"
truncate -s 16G "$dir/disk"
mke2fs -q -t ext4 -d "$root" "$dir/disk"
truncate -s 256M "$dir/swap"
mkswap -q "$dir/swap" >/dev/null
cut -d' ' -f1,2 "$root/etc/ssh/ssh_host_ed25519_key.pub"
