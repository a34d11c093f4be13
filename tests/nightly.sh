#!/usr/bin/env bash
# tests/nightly.sh [defaults] [upgrade] [docker] [ubuntu] [rocky] [production]
#
# What needs internet access, with upstream's own sites. It needs root on a Debian or Ubuntu that you can discard.
#   defaults    a signed bundle for the inventory of `provision init`
#   upgrade     a lab with every default, and its upgrade to the next minor version
#   docker      a lab of three control planes on Docker
#   ubuntu      a lab whose nodes have Ubuntu 24.04; it needs Docker
#   rocky       the same with Rocky Linux 9
#   production  the platform of `provision init --profile production` on four virtual machines; it needs KVM
# PROVISION_LAB_PROGRAM: the program to test; by default, it is built
# PROVISION_TEST_FROM, PROVISION_TEST_TO: the versions of Kubernetes; by default, 1.35.6 and that of `provision init`
# PROVISION_TEST_WITH: a part of an inventory for the lab of `upgrade`
# PROVISION_TEST_MIRROR: the address of a mirror of Debian, for `production`
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- defaults upgrade docker ubuntu rocky production
for part; do [[ $part =~ ^(defaults|upgrade|docker|ubuntu|rocky|production)$ ]] || { sed -n '2,/^set /s/^# \?//p' tests/nightly.sh >&2; exit 64; }; done
provision=${PROVISION_LAB_PROGRAM:+$(realpath "$PROVISION_LAB_PROGRAM")}
if [ -z "$provision" ]; then
    # Nodes run the program too, and their C library may be older than that of this machine.
    cargo rustc --locked --bin provision -- -C target-feature=+crt-static
    provision=$PWD/target/debug/provision
fi
from=${PROVISION_TEST_FROM:-1.35.6}
to=${PROVISION_TEST_TO:-$(sed -n 's/^version = "\([^"]*\)".*/\1/p' inventories/sample.toml)}
of_lab=$(sed -n 's/^const UPSTREAM_VERSION: &str = "\(.*\)";/\1/p' src/lab/source.rs)
evidence=$PWD/lab-evidence/nightly work=$(mktemp -d)
export PROVISION_LAB_DIR=$work PROVISION_STATE=$work/state
lab=$work/nightly
end() {
    local code=$?
    trap - EXIT
    if [ $code != 0 ] && [ -e "$lab/inventory.toml" ]; then
        mkdir -p "$evidence" && cd "$evidence" && cp "$lab/inventory.toml" . && "$provision" support-bundle -i "$lab/inventory.toml" || true
    fi
    [ ! -e "$lab" ] || "$provision" lab down --name nightly || code=1
    rm -rf "$work"
    exit $code
}
trap end EXIT
trap 'exit 130' INT TERM HUP
fail() { echo "failed: $*" >&2; exit 1; }
kubectl() { "$lab/kubectl" --kubeconfig "$lab/kubeconfig" "$@"; }

# The cluster of the inventory in the working directory works, and neither a plan nor a second apply has changes.
is_settled() {
    "$provision" verify
    "$provision" plan --detailed-exitcode || fail "the plan has changes"
    "$provision" apply --yes 2>&1 | tee "$work/again.log"
    grep -qx 'no changes' "$work/again.log" || fail "a second apply is not without changes"
}
has_version() {
    [ "$(kubectl get nodes --no-headers | awk -v v="v$1" '$2 == "Ready" && $5 == v' | wc -l)" = 2 ] || fail "not two Ready nodes of $1"
    kubectl -n kube-system rollout status deployment/coredns daemonset/kube-proxy --timeout 60s
}

defaults() {
    # An empty cache, so that every file is downloaded.
    local -x PROVISION_CACHE=$work/cache
    "$provision" init "$work/defaults"
    cd "$work/defaults"
    grep -q "^version = \"$of_lab\"" inventory.toml || fail "provision init and the lab differ in their default version"
    sed -i "s/^version = \"[^\"]*\"/version = \"$to\"/" inventory.toml
    "$provision" bundle lock
    "$provision" bundle build
    head -c 16 /dev/urandom | base64 >password
    "$provision" bundle keygen -o release --password-file password
    printf '\n[[trust.signers]]\nname = "release"\nkey = "%s"\n' "$(tail -n 1 release.pub)" >>inventory.toml
    "$provision" bundle sign bundle --key release.key --password-file password
    "$provision" bundle verify bundle -i inventory.toml --strict
    rm -r bundle "$PROVISION_CACHE"
}

upgrade() {
    "$provision" lab up --name nightly --source "upstream:$from" --also "$to" --control-planes 1 --workers 1 \
        ${PROVISION_TEST_WITH:+--with "$PROVISION_TEST_WITH"}
    cd "$lab"
    ! grep -E '^(skip_phases|\[sources|[a-z_]+_version|[a-z]+_tag)' inventory.toml | grep -vxFf "${PROVISION_TEST_WITH:-/dev/null}" ||
        fail "the lab's inventory changes a default"
    grep -qxF 'ignore_preflight_errors = ["SystemVerification"]' inventory.toml || fail "other preflight errors are ignored"
    has_version "$from"
    is_settled
    cd "$to"
    "$provision" apply --yes
    has_version "$to"
    is_settled
    cd "$work"
    "$provision" lab down --name nightly
}

on_docker() { # OPTION OF `lab up`...
    export PROVISION_LAB_ENGINE=docker
    "$provision" lab up --name nightly --source "upstream:$to" --workers 1 "$@"
    cd "$lab"
    is_settled
    cd "$work"
    "$provision" lab down --name nightly
    unset PROVISION_LAB_ENGINE
}
with_linux() { # IMAGE INSTALL: a lab of this image, after the command INSTALL has added what every host has
    printf 'FROM %s\nRUN %s systemd openssh-server sudo iptables nftables ethtool socat kmod\n' "$1" "$2" |
        command docker build --tag provision-nightly -
    on_docker --control-planes 1 --node-image provision-nightly
}
docker() { on_docker --control-planes 3; }
ubuntu() { with_linux ubuntu:24.04 'apt-get update && apt-get install -y --no-install-recommends systemd-sysv dbus iproute2 conntrack procps'; }
rocky() { with_linux rockylinux/rockylinux:9 'dnf install -y iproute conntrack-tools procps-ng libseccomp'; }

production() {
    "$provision" init --profile production "$work/production"
    # The disks of the machines are small, and Longhorn needs iSCSI on its nodes.
    sed -n '/^\[platform\]/,/^isolated_namespaces/p' "$work/production/inventory.toml" | sed 's/"200Gi"/"2Gi"/' >"$work/platform.toml"
    cat >>"$work/platform.toml" <<END
[[packages.repository]]
name = "debian"
type = "deb"
url = "${PROVISION_TEST_MIRROR:?needs the address of a mirror of Debian}"
suite = "bookworm"
components = ["main"]
keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
names = ["open-iscsi"]
END
    "$provision" lab up --name nightly --vm --source "upstream:$to" --control-planes 1 --workers 3 --with "$work/platform.toml" --no-apply
    cd "$lab"
    sed -i "s/192\.0\.2\./$(sed -n 's/^address = "\(.*\)\.11"$/\1/p' inventory.toml)./" inventory.toml
    "$provision" apply --yes
    is_settled
    cd "$work"
    "$provision" lab down --name nightly
}

for part; do
    echo "== $part (at $SECONDS s)"
    $part
done
echo "passed after $SECONDS s: $*"
