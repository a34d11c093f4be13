#!/usr/bin/env bash
# Calico, Kyverno, Argo CD and Velero together on one hardened cluster of site hosts: they deploy, guard and restore the
# applications of tenants, through an upgrade and a reboot. This machine is the site's registry, git server and S3 store.
# Usage: delivery.sh DIR [STEP...]
# DIR has what no test can build (see "Real components" in the manual's page about the lab):
#   charts   the charts of the components of delivery/inventory.toml, as `helm pull --untar` writes them
#   images   an OCI layout with their images
# With steps, only these run, and the lab stays. Its files are in PROVISION_LAB_WORK, which must then be set.
# PROVISION_LAB_DIST: two minor versions of Kubernetes. PROVISION_LAB_PROGRAM: the program; by default, the release binary.
set -euo pipefail
name=delivery steps=(hosts install publish admission gitops network backup admission_outage upgrade reboot remove)
# shellcheck source=tests/lab/production/common.sh
. "$(dirname "$0")/production/common.sh"
# shellcheck source=tests/lab/production/clients.sh
. "$root/tests/lab/production/clients.sh"
# shellcheck source=tests/lab/delivery/site.sh
. "$root/tests/lab/delivery/site.sh"
# shellcheck source=tests/lab/delivery/admission.sh
. "$root/tests/lab/delivery/admission.sh"
# shellcheck source=tests/lab/delivery/gitops.sh
. "$root/tests/lab/delivery/gitops.sh"
# shellcheck source=tests/lab/delivery/network.sh
. "$root/tests/lab/delivery/network.sh"
# shellcheck source=tests/lab/delivery/backup.sh
. "$root/tests/lab/delivery/backup.sh"

nodes=(cp1 w1 w2)

hosts() {
    create_keys
    commit_application
    sed "s|CHARTS|$dir/charts|; s|WORK|$work|; s|CA_BASE64|$(base64 -w0 ca.crt)|" "$root/tests/lab/delivery/inventory.toml" >with.toml
    printf 'signer = %s\nregistry_ca = %s\n' "$(jq -Rs . site.pub)" "$(jq -Rs . ca.crt)" >>with.toml
    serve_helm

    "$provision" lab down --name $name
    "$provision" lab up --name $name --os site --control-planes 1 --workers 2 --no-apply --also "$to" --with with.toml --images "$dir/images"
    share_mounts "${nodes[@]}"
    add_second_interface "${nodes[@]}"
    use "$lab"
    serve_site
}

install() {
    "$provision" bundle verify bundle -i inventory.toml --egress
    "$provision" apply -y
    settled
}

still_serves() { # TAG of the application
    admission
    deploy "$1"
    policies_hold_during sleep 15
    ledger_returns
    settled
}

upgrade() {
    use "$lab/$to"
    policies_hold_during "$provision" apply -y
    [ "$(k get nodes | grep -c " Ready .* v$to")" = ${#nodes[@]} ] || fail "$(k get nodes)"
    still_serves v2
}

reboot() {
    "$provision" node reboot w1 --yes
    still_serves v1
}

remove() {
    local left
    "$provision" node remove w2 --confirm w2
    left=$(on w2 'ip -o link && iptables-save && nft list tables && find /etc/cni /opt/cni /run /var/lib -maxdepth 2 2>&1 | cat')
    ! grep cali <<<"$left" || fail "w2 has parts of Calico"
    must "the application answers" page
}

[ "${steps[0]}" = hosts ] || serve_site
run_steps
