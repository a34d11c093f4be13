#!/usr/bin/env bash
# One node of Debian 13 in a virtual machine, with Debian's policy of SELinux enforcing and with fapolicyd: preflight,
# apply until containerd runs, and reset. It starts no pod. It is not a part of tests/run, and needs a loop device and
# Debian's mirror. Prints what it checks, and fails at the first difference, with logs in lab-evidence/confined.
# Usage: vm_confined.sh [ARGUMENTS OF `lab up --vm`]
# vm_common.sh lists the variables of the environment.
set -euo pipefail
cd "$(dirname "$0")/../.."
name=confined
# shellcheck source=tests/lab/vm_common.sh
. tests/lab/vm_common.sh

# Installs the packages on the disk $1 and labels its files, with the scratch directory $2. It runs on this machine, in a
# mount namespace: the virtual machine has no network, and would compile the policy for many minutes.
equip() {
    local root=$2/root apt
    mkdir -p "$root" "$2"/{lists,archives}/partial
    mount -o loop "$1" "$root"
    apt=(apt-get -q -o "Dir::Etc::sourcelist=$root/etc/apt/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$2/lists"
        -o "Dir::State::status=$root/var/lib/dpkg/status" -o "Dir::Cache=$2" -o APT::Sandbox::User=root)
    "${apt[@]}" update
    "${apt[@]}" install -dy --no-install-recommends selinux-basics selinux-policy-default policycoreutils auditd fapolicyd
    mount -t tmpfs none "$root/run"
    mount -t proc none "$root/proc"
    mount --bind /dev "$root/dev"
    cp "$2"/archives/*.deb "$root/run"
    DEBIAN_FRONTEND=noninteractive chroot "$root" sh -ec '
        apt-get install -qy --no-install-recommends /run/*.deb
        # Debian activates no rules. These are the set "known-libs" of README-rules.
        mkdir -p /etc/fapolicyd/rules.d
        for n in 10 20 21 30 40 41 42 70 72 90 95; do cp /usr/share/fapolicyd/sample-rules/$n-*.rules /etc/fapolicyd/rules.d; done'
    umount "$root/run" "$root/dev"
    chroot "$root" setfiles -F -m -e /proc /etc/selinux/default/contexts/files/file_contexts /
    chroot "$root" find /usr/bin /usr/sbin /usr/lib /usr/libexec -type f \( -perm /111 -o -name '*.so*' \) ! -name '* *' \
        ! -path '*/gconv/*' -printf '%p %s ' -exec sha256sum {} \; | cut -d' ' -f1-3 >"$2/trust"
    umount "$root/proc" "$root"
}
# Debian's kernel starts AppArmor unless an argument selects SELinux, and qemu passes the arguments.
boot_with_selinux() {
    local pid qemu
    pid=$(cat "$lab/machines/cp1/pid")
    mapfile -d '' qemu <"/proc/$pid/cmdline"
    echo 'systemctl poweroff' | on || true
    timeout "$wait_s" tail --pid "$pid" -f /dev/null
    unshare --mount bash -ec "$(declare -f equip); equip \"\$@\"" bash "$lab/machines/cp1/disk" "$work/equip" >"$work/equip.log" 2>&1 ||
        { tail -n 20 "$work/equip.log" >&2; exit 1; }
    "${qemu[@]/#root=/security=selinux root=}"
}
# With Debian's source `debdb`, each installed program makes fapolicyd compute the digests of all packages again, which
# takes minutes in software. A trust file for the programs and libraries of the system replaces that source.
trust_files_only() {
    { echo "cat >/etc/fapolicyd/trust.d/system <<'END'" && cat "$work/equip/trust" && echo END; } | on
    on <<<"sed -i 's/^trust = .*/trust = file/' /etc/fapolicyd/fapolicyd.conf && systemctl restart fapolicyd"
    must "fapolicyd runs" "journalctl -I -u fapolicyd | grep 'Starting to listen'"
}
preflight() { "$provision" preflight -i "$lab/inventory.toml" >"$work/apply.log" 2>&1; }

printf '[security.selinux]\nmode = "enforcing"\n' >"$work/with.toml"
up --os debian-13 --with "$work/with.toml" "$@"
boot_with_selinux
must "SELinux" "getenforce | grep -x Permissive"
on <<<'systemctl --quiet enable fapolicyd'
! preflight || fail "preflight accepts a fapolicyd that reads no trust files"
grep -q 'remedy: add `file` to `trust`' "$work/apply.log" || fail "preflight does not name the remedy"
say "preflight refuses trust = debdb"
trust_files_only

begin runtime/cp1/kubelet-unit
# `apply` is a function, so the program is a child of the job.
pkill -TERM -P "$applying" || kill "$applying"
wait "$applying" || true
must "containerd runs" "systemctl -q is-active containerd && ps -o label= -C containerd"
must "the mode" "grep -qx SELINUX=enforcing /etc/selinux/config && getenforce | grep -x Enforcing"
must "the labels are those of the policy" \
    'others=$(restorecon -R -n -v /usr/local/bin/containerd* /usr/local/bin/kubelet /usr/local/sbin/runc /opt/cni/bin) && [ -z "$others" ]'
# The rules let a trusted program of root run any program, so only another user shows what is trusted.
user="setpriv --reuid admin"
must "fapolicyd allows runc" "$user /usr/local/sbin/runc --version"
must "fapolicyd denies a copy" "cp /usr/local/sbin/runc /opt/copy && $user /opt/copy --version 2>&1 | grep 'Operation not permitted'"

"$provision" reset -i "$lab/inventory.toml" --all --confirm $name >"$work/apply.log" 2>&1 || fail "reset failed"
must "reset: no trust file" "[ ! -e /etc/fapolicyd/trust.d/provision ]"
must "reset: the mode of the next boot" "grep -x SELINUX=permissive /etc/selinux/config"
