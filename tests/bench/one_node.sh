#!/usr/bin/env bash
# The time until one node is Ready: `lab up` from a warm cache, and a bare `kubeadm init` on the node that it has made, which
# has its programs, images and pod network already. Prints the medians and their ratio, and checks nothing.
# BENCH_RUNS: the number of runs of each; by default 3
set -euo pipefail
cd "$(dirname "$0")/../.."
name=one
. tests/bench/common.sh

lab_up() { "$provision" lab up --name "$name" --control-planes 1 --workers 0 --endpoint first-node; }
bare_init() {
    on cp1 <<'END'
set -e
kubeadm init --config /root/kubeadm.yaml --ignore-preflight-errors=all
kubectl --kubeconfig /etc/kubernetes/admin.conf wait --for=condition=Ready nodes --all --timeout=5m
END
}
# Keeps the configuration of the cluster, and the files that it names.
reset_node() {
    on cp1 <<'END'
set -e
stored() { echo ---; kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system get configmap "$1" -o "go-template={{index .data \"$2\"}}"; }
{ stored kubeadm-config ClusterConfiguration; stored kubelet-config kubelet; } >/root/kubeadm.yaml
# The node has no default route, from which kubeadm would take its address.
address=$(sed -n 's/.*--advertise-address=//p' /etc/kubernetes/manifests/kube-apiserver.yaml)
printf '%s\n' --- "$(grep -m 1 '^apiVersion: kubeadm' /root/kubeadm.yaml)" 'kind: InitConfiguration' \
    "localAPIEndpoint: {advertiseAddress: $address}" >>/root/kubeadm.yaml
cp -a /etc/kubernetes /root/kubernetes
kubeadm reset --force
cp -an /root/kubernetes/. /etc/kubernetes
rm -rf /etc/kubernetes/pki /etc/kubernetes/manifests/* /etc/kubernetes/*.conf
END
}
median() { awk -v tool="$1" '$1 == tool { print $2 + 0 }' "$work/figures" | sort -g | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }

up --control-planes 1 --workers 0
for ((run = 1; run <= ${BENCH_RUNS:-3}; run++)); do
    down
    took=$(seconds lab_up)
    echo "lab $took" >>"$work/figures"
    quietly reset_node
    took=$(seconds bare_init)
    echo "kubeadm $took" >>"$work/figures"
done
cat "$work/figures"
awk -v lab="$(median lab)" -v bare="$(median kubeadm)" 'BEGIN { printf "lab up %.1f s, kubeadm init %.1f s, ratio %.2f\n", lab, bare, lab / bare }'
