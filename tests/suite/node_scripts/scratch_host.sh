#!/bin/sh
# A host whose changes end with the test. Runs in an empty directory, in its own namespaces of mounts, processes and network.
set -eu
mkdir layers && mount -t tmpfs none layers
for d in etc usr; do
    mkdir layers/$d layers/$d.work
    mount -t overlay overlay -o "lowerdir=/$d,upperdir=$PWD/layers/$d,workdir=$PWD/layers/$d.work" /$d
done
for d in /run /opt /var/lib /var/log /usr/local; do mount -t tmpfs -o mode=755 none $d; done
rm -rf /etc/containerd /etc/docker /etc/provision /etc/kubernetes
mkdir -p /usr/local/bin /run/units/is-active /run/units/is-enabled
# The state of a unit is a file in /run/units.
cat >/usr/local/bin/systemctl <<'END'
#!/bin/sh
[ "$1" != -q ] || { shift; exec >/dev/null; }
verb=$1; shift
case $verb in
is-system-running) echo running ;;
is-*) for u; do [ ! -e "/run/units/$verb/${u%.service}" ] || { echo "${verb#is-}"; exit 0; }; done; exit 3 ;;
start) touch "/run/units/is-active/$1" ;;
enable) touch "/run/units/is-enabled/$1" && mkdir -p /etc/systemd/system/default.target.wants && ln -sf "/lib/systemd/system/$1" /etc/systemd/system/default.target.wants/ ;;
esac
END
chmod +x /usr/local/bin/systemctl
# Replaces the basic programs by those of BusyBox, and removes those that a minimal system lacks.
minimal_busybox() {
    for p in awk base64 basename cat chmod chown cp cut date dd df dirname find grep gzip head ln ls mkdir mktemp mv nproc od \
        readlink rm rmdir sed sha256sum sleep sort stat sync tail timeout touch tr uname wc; do
        busybox ln -s "$(command -v busybox)" /usr/local/bin/$p
    done
    rm -f /usr/bin/tar /usr/bin/cmp /usr/bin/openssl
    hash -r
}
write() { mkdir -p "${1%/*}" && printf '%s\n' "${2:-x}" >"$1"; }
# run SCRIPT ARGUMENT...
run() { text=$1; shift; sh -c "$text" sh "$@"; }
