#!/usr/bin/env bash
# How long a node with 100 pods of 50 applications without budgets takes to be empty: with `kubectl drain`, and in
# `provision node reboot`. Prints seconds and the ratio, and checks only that the node is empty.
# Usage: drain.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
name=bench-drain
. tests/bench/common.sh

applications() {
    local number
    for number in $(seq 50); do
        jq -nc --arg name "app-$number" '{app: $name} as $labels | {
            apiVersion: "apps/v1", kind: "Deployment", metadata: {name: $name},
            spec: {replicas: 2, selector: {matchLabels: $labels}, template: {metadata: {labels: $labels}, spec: {
                terminationGracePeriodSeconds: 1, automountServiceAccountToken: false,
                containers: [{name: "main", image: "docker.io/library/busybox:1.36", command: ["/bin/sleep", "99999"]}]}}}}'
    done
}
pods_on() { kubectl_ get pods --no-headers --ignore-not-found --field-selector "spec.nodeName=$1"; }
all_run_on() { until [ "$(pods_on "$1" | grep -c ' 1/1 *Running')" = 100 ]; do sleep 3; done; }
start_of_a_pod() {
    kubectl_ run one --image=docker.io/library/busybox:1.36 --command -- /bin/sleep 99999
    kubectl_ wait --for=condition=Ready pod/one --timeout=120s
}
drain_by_kubectl() { kubectl_ drain w1 --ignore-daemonsets --delete-emptydir-data; }
# A host of the lab is a container, which ends when it reboots.
power_on_again() {
    podman --runtime runc wait "provision-$name-$1"
    podman --runtime runc start "provision-$name-$1"
}

up --control-planes 1 --workers 2
applied "$lab" >/dev/null
start=$(seconds start_of_a_pod)
quietly kubectl_ delete pod one --grace-period=1

quietly kubectl_ cordon w2
{ echo 'kubectl --kubeconfig /etc/kubernetes/admin.conf create --validate=false -f - <<"END"'; applications; echo END; } | quietly on cp1
all_run_on w1
quietly kubectl_ uncordon w2

# kubectl moves the pods to w2, and provision moves them back. Neither time includes the start of the last successors.
baseline=$(seconds drain_by_kubectl)
all_run_on w2
quietly kubectl_ uncordon w1

power_on_again w2 >/dev/null &
quietly "$provision" node reboot w2 -y --format json -i "$lab/inventory.toml"
own=$(grep '^{' "$work/err" | jq -s '[.[] | select(.event == "step-ended" and (.step | test("/w2/(cordon|drain)$"))) | .seconds] | add')
[ -z "$(pods_on w2)" ] || { echo "w2 is not empty" >&2; exit 1; }

awk -v start="$start" -v baseline="$baseline" -v own="$own" 'BEGIN {
    printf "start of one pod: %.1f s\nkubectl drain: %.1f s\nprovision, cordon and drain: %.1f s\n", start, baseline, own
    printf "ratio: %.2f; to 1.5 times kubectl plus one start: %.2f\n", own / baseline, own / (1.5 * baseline + start) }'
