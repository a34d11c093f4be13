# shellcheck shell=bash disable=SC2034,SC2154 # The test sets `name`, and uses `kube`.
# What the tests with one virtual machine share. The lab $name ends with the test.
# PROVISION_LAB_PROGRAM: the program to test; by default, the release binary is built
# PROVISION_LAB_WAIT: the time limit for each state of the machine, in seconds; 900 by default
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
        mkdir -p lab-evidence/$name
        cp "$work"/*.log "$lab/inventory.toml" "$lab/machines/cp1/console.log" lab-evidence/$name/ 2>/dev/null || true
        if [ -n "${address:-}" ]; then
            echo 'journalctl --no-pager' | on >lab-evidence/$name/journal.log || true
            echo 'tail -n 300 /var/log/pods/*/*/*.log' | on >lab-evidence/$name/pods.log || true
        fi
        echo "failed; evidence is in lab-evidence/$name" >&2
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
unchanged() {
    apply >"$work/apply.log" 2>&1 || fail "apply failed"
    grep -q '^no changes$' "$work/apply.log" || fail "apply changed what it had made"
    say "apply again: no changes"
}
up() { # ARGUMENTS OF `lab up --vm`: starts the machine
    "$provision" lab up --vm --name $name --no-apply "$@" 2>"$work/up.log" || { tail -n 20 "$work/up.log" >&2; exit 1; }
    address=$(sed -n 's/^address = "\(.*\)"/\1/p' "$lab/inventory.toml")
    if grep -q 'KVM does not run' "$work/up.log"; then how="in software"; else how="with KVM"; fi
    say "a machine $how, with nothing of Kubernetes"
    must "its system" ". /etc/os-release && systemd-detect-virt --vm --quiet && echo \"\$PRETTY_NAME, Linux \$(uname -r)\""
}
kube="kubectl --kubeconfig /etc/kubernetes/admin.conf"
