#!/usr/bin/env bash
# The benchmark of small changes to a running cluster: renewed certificates, and another argument for each component of
# three control planes. A baseline script makes them as kubernetes.io describes ("Certificate management with kubeadm",
# "Reconfiguring a kubeadm cluster"), and so does `provision`, one after the other on one cluster in one run. Prints seconds
# and ratios, and checks nothing.
# Usage: changes.sh
# PROVISION_LAB_DIST: other release binaries than Debian's; the oldest ones are used
# PROVISION_LAB_PROGRAM: the program to measure; by default, the release binary is built
set -euo pipefail
cd "$(dirname "$0")/../.."
name=bench-changes
provision=${PROVISION_LAB_PROGRAM:-}
[ -n "$provision" ] || { cargo build --quiet --release; provision=$PWD/target/release/provision; }
work=$(mktemp -d)
lab=$work/$name
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
end() { "$provision" lab down --name $name >/dev/null 2>&1; rm -rf "$work"; }
trap end EXIT
trap 'exit 130' INT TERM HUP
planes='cp1 cp2 cp3'
address() { awk -F'"' -v n="$1" '/^name/ {h=$2} /^address/ && h == n {print $2}' "$lab/inventory.toml"; }
on() { ssh -q -i "$lab/id_ed25519" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR "admin@$(address "$1")" sudo sh; }
now() { date +%s%N; }

source=()
[ -n "${PROVISION_LAB_DIST:-}" ] || source=(--source debian)
"$provision" lab up --name $name --control-planes 3 --workers 0 "${source[@]}" >/dev/null 2>"$work/up.log" || { tail -n 30 "$work/up.log"; exit 1; }
echo "version: $(echo 'kubeadm version -o short' | on cp1); load average before: $(cut -d' ' -f1 /proc/loadavg)"

# Waits until everything that kubeadm runs on the host is healthy, as a careful engineer does before the next host.
healthy='export KUBECONFIG=/etc/kubernetes/admin.conf
etcd() {
    p=/etc/kubernetes/pki/etcd
    kubectl --kubeconfig /dev/null --request-timeout=3s --server https://127.0.0.1:2379 --certificate-authority $p/ca.crt \
        --client-certificate $p/healthcheck-client.crt --client-key $p/healthcheck-client.key get --raw /health 2>/dev/null | grep -q true
}
local_() { sed /certificate-authority-data/d /etc/kubernetes/admin.conf | kubectl --kubeconfig /dev/stdin --request-timeout=3s --insecure-skip-tls-verify --server "https://127.0.0.1:$1" get --raw "$2" >/dev/null 2>&1; }
healthy() { etcd && local_ 6443 /readyz && local_ 10257 /healthz && local_ 10259 /healthz; }
until healthy; do sleep 0.5; done'

renew_baseline() { # The manifests are moved away for 20 s, so that the kubelet creates all static pods again.
    local h
    for h in $planes; do
        { echo 'set -e; kubeadm certs renew all >/dev/null 2>&1; mkdir -p /run/away; cd /etc/kubernetes/manifests'
          echo 'for m in etcd kube-apiserver kube-controller-manager kube-scheduler; do mv $m.yaml /run/away/; done; sleep 20; mv /run/away/*.yaml .; sleep 2'
          echo "$healthy"; } | on "$h"
    done
}
argument_baseline() { # COMPONENT FLAG: adds the flag to kubeadm's manifest, so that the kubelet creates the pod again
    local h
    for h in $planes; do
        { echo "set -e; m=/etc/kubernetes/manifests/$1.yaml; sed 's/^\( *\)- $1\$/&\n\1- --$2/' \$m >/etc/kubernetes/.new"
          echo "id() { ctr -n k8s.io containers ls -q 'labels.\"io.kubernetes.container.name\"==$1' | sort; }; before=\$(id); mv /etc/kubernetes/.new \$m"
          echo 'fresh() { for i in $(id); do case " $(echo $before) " in *" $i "*) ;; *) return 0 ;; esac; done; return 1; }; until fresh; do sleep 0.5; done'
          echo "$healthy"; } | on "$h"
    done
}
table() { case $1 in etcd) echo etcd ;; kube-apiserver) echo apiserver ;; kube-controller-manager) echo controller_manager ;; *) echo scheduler ;; esac; }
changes=
argument_by_provision() { # COMPONENT FLAG=VALUE
    changes="${changes}[$(table "$1").extra_args]\n${2%%=*} = \"${2#*=}\"\n"
    sed "s/^\[runtime\]/$changes&/" "$lab/inventory.toml" >"$lab/changed.toml"
    "$provision" apply -y -i "$lab/changed.toml" -b "$lab/bundle" >"$work/apply.log" 2>&1 || { tail -n 20 "$work/apply.log"; exit 1; }
}
measure() { local begun; begun=$(now); "$@"; awk -v ns=$(($(now) - begun)) 'BEGIN { printf "%.1f", ns / 1e9 }'; }
row() { awk -v what="$1" -v base="$2" -v ours="$3" 'BEGIN { printf "%-56s %8.1f %10.1f %6.2f\n", what, base, ours, ours / base }'; }
renew_by_provision() { "$provision" certs renew --yes -i "$lab/inventory.toml" >"$work/renew.log" 2>&1 || { tail -n 20 "$work/renew.log"; exit 1; }; }

printf '%-56s %8s %10s %6s\n' "seconds, three control planes" baseline provision ratio
# `provision` runs first: the kubelet delays the start of a container that has ended twice, and the baseline ends all of them.
ours=$(measure renew_by_provision)
base=$(measure renew_baseline)
row "certificates renewed" "$base" "$ours"
argument() { # TITLE COMPONENT FLAG-BY-PROVISION FLAG-OF-BASELINE
    ours=$(measure argument_by_provision "$2" "$3")
    base=$(measure argument_baseline "$2" "$4")
    row "an argument of $1" "$base" "$ours"
}
argument "the scheduler" kube-scheduler v=3 profiling=false
argument "the API server" kube-apiserver v=3 profiling=false
argument etcd etcd max-txn-ops=129 max-request-bytes=1572865
sed 's/^/   /' "$work/renew.log" | grep -E ' cp1 |done in'
