#!/usr/bin/env bash
# The commands in a full cluster with a real API server: empty, with a tenth of the objects, and with 15,000 bound pods,
# 1,500 Deployments with budgets and 500 more node objects. The baseline is one paged listing of these objects with kubectl
# on the control plane. Prints seconds and the memory of kubectl there, and checks nothing.
# Usage: size.sh     It needs two versions in PROVISION_LAB_DIST.
# BENCH_BEFORE: another build of provision, whose processor time for a plan is measured on the empty cluster
set -euo pipefail
cd "$(dirname "$0")/../.."
name=bench-size
. tests/bench/common.sh

# The most resident memory that one kubectl or openssl on this machine had, in MiB, until $work/ended exists.
peak() {
    until [ -e "$work/ended" ]; do ps -C kubectl,openssl -o rss= || true; sleep 0.3; done |
        awk '$1 > most { most = $1 } END { printf "%d", most / 1024 }'
}
row() { # WHAT RUNS COMMAND...: prints the median time
    local took
    rm -f "$work/ended"
    peak >"$work/peak" &
    took=$(for _ in $(seq "$2"); do seconds "${@:3}" || echo nan; done | sort -g | sed -n "$((($2 + 1) / 2))p")
    touch "$work/ended"
    wait $!
    printf '  %-40s %7.1f s %6d MiB\n' "$1" "$took" "$(cat "$work/peak")"
}
listing() {
    on cp1 <<'END'
set -e
for path in api/v1/pods apis/apps/v1/deployments apis/policy/v1/poddisruptionbudgets api/v1/nodes; do
    next=''
    while :; do
        kubectl --kubeconfig /etc/kubernetes/admin.conf get --raw "/$path?limit=500&continue=$next" >/run/page
        next=$(head -c 1000 /run/page | sed -n 's/.*"continue":"\([^"]*\)".*/\1/p')
        [ -n "$next" ] || break
    done
done
END
}
own() { "$provision" "$@" -i "$lab/inventory.toml"; }
# Exit code 2 means that an item failed.
audit() { own audit --benchmark stig || [ $? = 2 ]; }
measure() {
    echo "== $1 pods"
    row 'paged listing' 3 listing
    row 'plan of an upgrade' 3 "$provision" plan -i "$lab/$newest/inventory.toml" -b "$lab/$newest/bundle"
    row 'plan without changes' 3 own plan -b "$lab/bundle" --detailed-exitcode
    row status 3 own status
}
create() { # KIND FIRST LAST
    python3 tests/bench/objects.py "$@" "$version" |
        in_cp1 kubectl --kubeconfig /etc/kubernetes/admin.conf create --validate=false -f - >/dev/null
}
fill() { # KIND FIRST LAST: creates the objects of these namespaces with two clients
    create "$1" "$2" $((($2 + $3) / 2)) &
    create "$1" $((($2 + $3) / 2 + 1)) "$3"
    wait $!
}
in_cp1() { podman --runtime runc exec -i "provision-$name-cp1" "$@"; }
request_certificates() {
    local node
    openssl ecparam -name prime256v1 -genkey -out "$work/kubelet.key"
    for node in node-{0..499}; do
        echo "kubectl --kubeconfig /etc/kubernetes/admin.conf --as system:node:$node --as-group system:nodes \
            create --raw /apis/certificates.k8s.io/v1/certificatesigningrequests -f - <<'END' || exit"
        openssl req -new -key "$work/kubelet.key" -subj "/O=system:nodes/CN=system:node:$node" -addext "subjectAltName=DNS:$node" |
            jq -Rsc --arg name "$node" '{metadata: {name: $name},
                spec: {request: @base64, signerName: "kubernetes.io/kubelet-serving", usages: ["digital signature", "server auth"]}}'
        echo END
    done | on cp1 >/dev/null
}
# The added nodes have no hosts, so no inventory can name them. This runs the two scripts of the step, in its parts of 48.
approve_certificates() {
    local kubelets
    printf "%s=$(address w1)\n" node-{0..499} | xargs -n 48 | while read -ra kubelets; do
        in_cp1 sh -s "${kubelets[@]}" <src/cluster/state/certificates/serving.sh |
            jq -Rr 'split(" ") | select(.[0] == "pending") |
                "\(.[2]) \(.[3] | @base64d | fromjson | .status.conditions = [{type: "Approved", status: "True"}] | @base64)"' |
            in_cp1 sh -c "$(cat src/action/serving/approve_certificates.sh)"
    done
    [ "$(kubectl_ get csr | grep -c '^node-[0-9].*Approved')" = 500 ]
}

up --control-planes 1 --workers 1 --also "$newest"
applied "$lab" >/dev/null
version=$(echo 'kubeadm version -o short' | on cp1)
# The added nodes have no kubelet. These controllers would mark them as lost, and replace their pods.
for inventory in "$lab/inventory.toml" "$lab/$newest/inventory.toml"; do
    printf '\n[controller_manager.extra_args]\ncontrollers = "%s"\n' \
        '*,bootstrapsigner,tokencleaner,-nodelifecycle,-nodeipam,-daemonset,-deployment,-disruption,-podgc,-ttl' >>"$inventory"
done
applied "$lab" >/dev/null

for program in "$provision" ${BENCH_BEFORE:+"$BENCH_BEFORE"}; do
    # The first plan hashes the programs of the hosts.
    quietly "$program" plan -i "$lab/inventory.toml" -b "$lab/bundle"
    sleep 1
    before=$(ticks cp1)
    for _ in 1 2 3; do quietly "$program" plan -i "$lab/inventory.toml" -b "$lab/bundle"; done
    sleep 1
    printf 'processor time of a plan on cp1, %s: %.2f s\n' "${program##*/}" "$((($(ticks cp1) - before) / 3))e-2"
done

measure 0
fill pods 1 15
measure 1500
fill pods 16 150
measure 15000
row 'audit of the STIG' 1 audit
row support-bundle 1 own support-bundle -o "$work/support.tar.gz"
fill secrets 1 100
row 'rotation of the key of 10,000 Secrets' 1 own certs rotate-encryption-key --confirm "$name"
request_certificates
row 'approval of 500 certificates' 1 approve_certificates
