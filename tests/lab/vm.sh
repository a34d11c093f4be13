#!/usr/bin/env bash
# One node in a virtual machine with its own kernel: cgroup v2 with systemd as its manager, kernel modules, sysctls,
# swap, kubeadm's own preflight, a reset during a phase, a reboot. It is not a part of tests/run, because it takes about
# 20 minutes without hardware virtualization. Prints what it checks, and fails at the first difference, with the
# console and logs in lab-evidence/vm.
# Usage: vm.sh [ARGUMENTS OF `lab up --vm`]
# PROVISION_LAB_PROGRAM: the program to test; by default, the release binary is built
# PROVISION_LAB_WAIT: the time limit for each state of the machine, in seconds; 900 by default
set -euo pipefail
cd "$(dirname "$0")/../.."
name=vm
provision=${PROVISION_LAB_PROGRAM:-}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
wait_s=${PROVISION_LAB_WAIT:-900}
work=$(mktemp -d)
lab=$work/$name
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
end() {
    local code=$?
    trap - EXIT
    if [ $code != 0 ]; then
        mkdir -p lab-evidence/vm
        cp "$work"/*.log "$lab/inventory.toml" "$lab/machines/cp1/console.log" lab-evidence/vm/ 2>/dev/null || true
        if [ -n "${address:-}" ]; then
            echo 'journalctl --no-pager' | on >lab-evidence/vm/journal.log || true
            echo 'tail -n 300 /var/log/pods/*/*/*.log' | on >lab-evidence/vm/pods.log || true
        fi
        echo "failed; evidence is in lab-evidence/vm" >&2
    fi
    "$provision" lab down --name $name >/dev/null 2>&1 || true
    rm -rf "$work"
    exit $code
}
trap end EXIT
trap 'echo "ended by a signal" >&2; exit 130' INT TERM HUP
on() { # runs standard input as root on the machine
    timeout 120 ssh -q -i "$lab/id_ed25519" -o UserKnownHostsFile="$lab/known_hosts" -o BatchMode=yes -o ConnectTimeout=30 \
        -o ServerAliveInterval=10 "admin@$address" sudo sh
}
say() { printf '%5d s  %s\n' $SECONDS "$*"; }
must() { # WHAT SHELL-LINE: must succeed on the machine within the time limit for a state
    local until=$((SECONDS + wait_s))
    until out=$(echo "$2" | on 2>&1); do
        [ $SECONDS -lt $until ] || { echo "not so: $1; \`$2\` printed: $out" >&2; exit 1; }
        sleep 1
    done
    say "$1${out:+: $(head -n 1 <<<"$out")}"
}
boot() { echo "cat /proc/sys/kernel/random/boot_id" | on; }
restart() { # SHELL-LINE: must end this boot of the machine, and another boot must follow
    local before
    before=$(boot)
    [ -n "$before" ]
    echo "$1" | on >/dev/null 2>&1 || true
    must "the machine is back" "[ \$(cat /proc/sys/kernel/random/boot_id) != $before ]"
}
apply() { "$provision" apply -y -i "$lab/inventory.toml" -b "$lab/bundle" "$@"; }
fail() { # WHAT: prints the end of the last apply too
    echo "$1" >&2
    tail -n 30 "$work/apply.log" >&2
    exit 1
}
begin() { # STEP: starts an apply, and waits until this step begins
    apply --format json >"$work/apply.log" 2>&1 &
    applying=$!
    until grep -q "\"step-started\".*\"$1" "$work/apply.log"; do
        kill -0 $applying 2>/dev/null || fail "apply ended before it began $1"
        sleep 1
    done
}
boots() { grep -ac 'Linux version ' "$lab/machines/cp1/console.log"; }
delay_boot() { # BOOTS so far: suspends the machine in its next boot until apply has ended
    local qemu
    qemu=$(cat "$lab/machines/cp1/pid")
    while [ "$(boots)" = "$1" ]; do sleep 0.5; done
    kill -STOP "$qemu"
    while kill -0 $applying 2>/dev/null; do sleep 1; done
    kill -CONT "$qemu"
}
unchanged() {
    apply >"$work/apply.log" 2>&1 || fail "apply failed"
    grep -q '^no changes$' "$work/apply.log" || fail "apply changed what it had made"
    say "apply again: no changes"
}

"$provision" lab up --vm --name $name --no-apply "$@" 2>"$work/up.log" || { tail -n 20 "$work/up.log" >&2; exit 1; }
address=$(sed -n 's/^address = "\(.*\)"/\1/p' "$lab/inventory.toml")
if grep -q 'KVM does not run' "$work/up.log"; then how="in software"; else how="with KVM"; fi
say "a machine $how, with nothing of Kubernetes"
must "its system" ". /etc/os-release && systemd-detect-virt --vm --quiet && echo \"\$PRETTY_NAME, Linux \$(uname -r)\""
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

kube="kubectl --kubeconfig /etc/kubernetes/admin.conf"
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
