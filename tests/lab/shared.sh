#!/usr/bin/env bash
# Istio, Harbor, Spegel and OpenBao, which the tenants of a cluster share, together on hardened site hosts, through an upgrade and a reboot.
# Usage: shared.sh DIR [STEP...]
# DIR has what no test can build (see "Real components" in the manual's page about the lab):
#   charts   the charts of the components of shared/inventory.toml, as `helm pull --untar` writes them
#   images   an OCI layout with their images
# With steps, only these run, and the lab stays. Its files are in PROVISION_LAB_WORK, which must then be set.
# PROVISION_LAB_DIST: two minor versions of Kubernetes from 1.35 on, with containerd 2.1 or later, which Spegel needs.
# PROVISION_LAB_PROGRAM: the program; by default, the release binary.
set -euo pipefail
name=shared steps=(hosts install mesh add_harbor fill_harbor images_arrive initialise vault upgrade reboot remove)
# shellcheck source=tests/lab/production/common.sh
. "$(dirname "$0")/production/common.sh"
# shellcheck source=tests/lab/production/clients.sh
. "$root/tests/lab/production/clients.sh"
# shellcheck source=tests/lab/services/secrets.sh
. "$root/tests/lab/services/secrets.sh"
# shellcheck source=tests/lab/shared/mesh.sh
. "$root/tests/lab/shared/mesh.sh"
# shellcheck source=tests/lab/shared/registry.sh
. "$root/tests/lab/shared/registry.sh"

nodes=(cp1 w1 w2 w3)
busybox=docker.io/library/busybox:1.37.0

hosts() {
    create_bao_certificate
    create_harbor_secrets
    sed "s|CHARTS|$dir/charts|; s|WORK|$work|g" "$root/tests/lab/shared/inventory.toml" >with.toml
    serve_helm

    "$provision" lab down --name $name
    "$provision" lab up --name $name --os site --control-planes 1 --workers 3 --no-apply --also "$to" --with with.toml --images "$dir/images"
    share_mounts "${nodes[@]}"
}

install() {
    use "$lab"
    "$provision" bundle verify bundle -i inventory.toml --egress
    postpone_harbor
    "$provision" apply -y
    settled
}

vault() {
    secret_is_read
    must "another service account is refused" says "not authorized" read_as default
    k delete pod reader
    must "one server is active" as_root 'bao status -address https://openbao-active.openbao.svc:8200 -tls-server-name openbao.openbao.svc | grep "HA Mode *active"'
}

still_serves() {
    vault
    images_arrive
    mesh_holds
    settled
}

upgrade() {
    use "$lab/$to"
    policies_hold_during waits_for_unseal "$provision" apply -y
    [ "$(k get nodes | grep -c " Ready .* v$to")" = ${#nodes[@]} ] || fail "$(k get nodes)"
    still_serves
}

reboot() {
    waits_for_unseal "$provision" node reboot w1 --yes
    still_serves
}

remove() {
    local left
    "$provision" reset --all --confirm $name
    left=$(on w1 'iptables-save && find /etc/cni /opt/cni /run /var/lib -maxdepth 2 2>&1 | cat')
    ! grep -iE 'istio|ztunnel|spegel' <<<"$left" || fail "w1 has parts of the components"
}

run_steps
