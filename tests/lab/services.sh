#!/usr/bin/env bash
# The real components for logs, secrets, metrics and autoscaling together on one hardened cluster, through an upgrade, a reboot,
# and a stop of the cluster. Each step ends with a healthy cluster and a plan without changes.
# Usage: services.sh DIR [STEP...]
# DIR has what no test can build (see "Real components" in the manual's page about the lab):
#   charts   the charts of the components of services/inventory.toml, as `helm pull --untar` writes them
#   images   an OCI layout with their images
#   catalog  optional: files that replace those of the catalogue, for programs that differ from the published images
# With steps, only these run, and the lab stays. Its files are in PROVISION_LAB_WORK, which must then be set.
# PROVISION_LAB_DIST: two minor versions of Kubernetes. PROVISION_LAB_PROGRAM: the program; by default, the release binary.
# PROVISION_LAB_PLANES=1: one control plane instead of three, and no alert for an etcd member.
set -euo pipefail
name=services steps=(hosts install metrics) planes=${PROVISION_LAB_PLANES:-3}
[ "$planes" = 1 ] || steps+=(alert shrink)
steps+=(logs initialise secrets scaling upgrade reboot power)
# shellcheck source=tests/lab/production/common.sh
. "$(dirname "$0")/production/common.sh"
# shellcheck source=tests/lab/services/logs.sh
. "$root/tests/lab/services/logs.sh"
# shellcheck source=tests/lab/services/secrets.sh
. "$root/tests/lab/services/secrets.sh"
# shellcheck source=tests/lab/services/metrics.sh
. "$root/tests/lab/services/metrics.sh"
# shellcheck source=tests/lab/services/scaling.sh
. "$root/tests/lab/services/scaling.sh"

busybox=docker.io/library/busybox:1.37.0
rm -rf catalog && cp -r "$root/bundles/catalog" catalog
[ ! -e "$dir/catalog" ] || cp "$dir"/catalog/*.toml catalog/

verified() { must "all checks pass" "$provision" verify; settled; }

hosts() {
    create_bao_certificate
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=site -keyout ca.key -out ca.crt 2>/dev/null
    sed "s|CHARTS|$dir/charts|; s|WORK|$work|g" "$root/tests/lab/services/inventory.toml" >with.toml
    serve_helm
    "$provision" lab down --name $name
    "$provision" lab up --name $name --control-planes "$planes" --workers 3 --no-apply --also "$to" --with with.toml --images "$dir/images"
    # shellcheck disable=SC2046 # Each name is a word.
    share_mounts $(seq -f cp%g "$planes") w1 w2 w3
    use "$lab"
}

install() {
    "$provision" bundle verify bundle -i inventory.toml --egress
    "$provision" apply -y
    must "the objects of snapshots are served" k get volumesnapshots,volumesnapshotcontents,volumesnapshotclasses
    settled
}

# Only the alert needs three members of etcd, and the other steps need the processors.
shrink() {
    for node in cp3 cp2; do
        "$provision" node remove $node --confirm $node
        forget $node inventory.toml
        forget $node "$lab/$to/inventory.toml"
    done
    "$provision" apply -y
    verified
}

still_serves() {
    secret_is_read
    certificate_is_issued
    lines_arrive
    targets_are_up
    load_scales
    verified
}

upgrade() {
    use "$lab/$to"
    waits_for_unseal "$provision" apply -y
    [ "$(k get nodes | grep -c " Ready .* v$to")" = 4 ] || fail "$(k get nodes)"
    still_serves
}

reboot() {
    local node
    node=$(k -n loki get pod loki-0 -o 'jsonpath={.spec.nodeName}')
    # A container that reboots only stops.
    { podman --runtime runc wait "provision-$name-$node" && podman --runtime runc start "provision-$name-$node"; } >/dev/null &
    waits_for_unseal "$provision" node reboot "$node" --yes
    still_serves
}

power() {
    "$provision" cluster stop --confirm $name
    "$provision" cluster start --yes
    still_serves
}

run_steps
