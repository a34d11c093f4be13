#!/usr/bin/env bash
# One node in a virtual machine with its own kernel: cgroup v2 with systemd as its manager, kernel modules, sysctls,
# swap, kubeadm's own preflight, a reset during a phase, a reboot. It is not a part of tests/run, because it takes about
# 20 minutes without hardware virtualization. Prints what it checks, and fails at the first difference, with the
# console and logs in lab-evidence/vm.
# Usage: vm.sh [ARGUMENTS OF `lab up --vm`]
# vm_common.sh lists the variables of the environment.
set -euo pipefail
cd "$(dirname "$0")/../.."
name=vm
# shellcheck source=tests/lab/vm_common.sh
. tests/lab/vm_common.sh
boots() { grep -ac 'Linux version ' "$lab/machines/cp1/console.log"; }
delay_boot() { # BOOTS so far: suspends the machine in its next boot until apply has ended
    local qemu
    qemu=$(cat "$lab/machines/cp1/pid")
    while [ "$(boots)" = "$1" ]; do sleep 0.5; done
    kill -STOP "$qemu"
    while kill -0 $applying 2>/dev/null; do sleep 1; done
    kill -CONT "$qemu"
}

up "$@"
must "cgroup v2" "[ \"\$(stat -fc %T /sys/fs/cgroup)\" = cgroup2fs ]"
must "swap is on" "[ \$(wc -l </proc/swaps) = 2 ]"
must "br_netfilter is not loaded" "! grep -q ^br_netfilter /proc/modules"
must "no kubelet" "! command -v kubelet"
if grep -E 'ignore_preflight_errors|"preflight"|cgroup_driver|failCgroupV1' "$lab/inventory.toml"; then
    echo "the inventory takes away what this test is for" >&2
    exit 1
fi
say "kubeadm's own preflight is neither skipped nor ignored"

for step in runtime/cp1 init/cp1/kubeadm; do
    begin "$step"
    sleep 2
    # apply retries the steps of this phase, and would continue after a fast boot.
    if [ "$step" = runtime/cp1 ]; then delay_boot "$(boots)" & fi
    restart 'echo b >/proc/sysrq-trigger'
    code=0
    wait $applying || code=$?
    say "reset without warning in the middle of $step: apply ended with $code"
    [ $code != 0 ] || fail "apply did not notice the reset"
done
apply >"$work/apply.log" 2>&1 || fail "apply failed after the resets"
say "apply resumes: $(grep 'changed,' "$work/apply.log" | tail -n 1)"
unchanged

check() {
    must "$1: Ready" "$kube get nodes --no-headers | grep ' Ready '"
    must "$1: CoreDNS runs" "$kube -n kube-system wait --for=condition=Ready pod -l k8s-app=kube-dns --timeout=60s"
    must "$1: swap is off" "[ \$(wc -l </proc/swaps) = 1 ]"
    must "$1: modules" "for m in overlay br_netfilter; do grep \"^\$m \" /proc/modules || exit 1; done"
    must "$1: sysctls" "[ \$(sysctl -n net.ipv4.ip_forward) = 1 ] && [ \$(sysctl -n net.bridge.bridge-nf-call-iptables) = 1 ]"
    must "$1: the kubelet's cgroup driver" "grep '^cgroupDriver: systemd' /var/lib/kubelet/config.yaml"
    must "$1: pods are units of systemd" "for s in /sys/fs/cgroup/kubepods.slice/*.slice; do systemctl is-active --quiet \${s##*/} && echo \${s##*/}; done | grep kubepods-"
}
check "built"
restart 'systemctl reboot'
check "after a reboot"
unchanged
