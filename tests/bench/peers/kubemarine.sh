#!/usr/bin/env bash
# The peer KubeMarine on the hosts of a lab, with the binaries and images of the lab's bundles.
# Usage: kubemarine.sh LAB_DIR prepare [VERSION]     Not timed: installs KubeMarine, starts the servers, prepares the hosts.
#        kubemarine.sh LAB_DIR install | again | upgrade VERSION     The last line is the total, until all nodes are Ready.
#        kubemarine.sh LAB_DIR clean                 Ends the servers.
# LAB_DIR: a lab of `provision lab up --no-apply --also VERSION`, with the same Debian release as this machine
# VERSION: the version to upgrade to; by default, prepare uses every version of the lab
# PROVISION_LAB_PROGRAM: the program that serves the bundles as registries; by default, the release binary
# The settings of KubeMarine are in kubemarine_config.py. Its logs are in LAB_DIR/kubemarine.
set -euo pipefail
usage() { sed -n '3,5s/^# //p' "$0" >&2; exit 2; }
[ $# -ge 2 ] || usage
here=$(cd "$(dirname "$0")" && pwd) lab=$(realpath -m "$1") command=$2 to=${3:-}
to=${to#v} work=$lab/kubemarine release=0.54.0
venv=${XDG_CACHE_HOME:-$HOME/.cache}/provision/tests/kubemarine-$release
# shellcheck source=tests/bench/peers/common.sh
. "$here/common.sh"

# Tasks that KubeMarine skips here. Each of them only saves it time.
#   modprobe, sysctl, audit   Containers share the kernel. The first two tasks would also reboot every host.
#   setup_apparmor            The hosts have no AppArmor.
#   accounts, overview        The cluster does not need them.
skip_install=prepare.system.setup_apparmor,prepare.system.modprobe,prepare.system.sysctl,prepare.system.audit,deploy.accounts,overview
# KubeMarine has no run without changes: `install` resets a running cluster. The closest run is `install` without the
# tasks that reset and create the cluster, reinstall containerd and restart the API servers. That run does not compare the
# settings of the control plane, and it still restarts containerd and CoreDNS.
skip_again=$skip_install,prepare.cri.install,deploy.kubernetes.reset,deploy.kubernetes.init,deploy.kubernetes.audit
#   run_backup                  It needs the real crictl. So KubeMarine saves no snapshot of etcd.
#   release_calico_leaked_ips   The lab has no Calico.
skip_upgrade=run_backup,release_calico_leaked_ips,overview

# KubeMarine installs containerd with apt, so the containerd, runc and CNI plugins of the bundle become a package.
packages() {
    local root=$work/containerd
    mkdir -p "$root/DEBIAN" "$root/usr/sbin" "$root/opt/cni/bin" "$root/lib/systemd/system" "$work/site/apt/partial"
    tar -xzf "$(part "$lab" containerd)" -C "$root/usr"
    tar -xzf "$(part "$lab" cni-plugins)" -C "$root/opt/cni/bin"
    install -m 755 "$(part "$lab" runc)" "$root/usr/sbin/runc"
    printf '%s\n' '[Service]' ExecStart=/usr/bin/containerd Type=notify Delegate=yes KillMode=process Restart=always TasksMax=infinity \
        '[Install]' WantedBy=multi-user.target >"$root/lib/systemd/system/containerd.service"
    printf '%s\n' 'Package: containerd' "Version: $(jq -r '.artifacts[] | select(.name == "containerd") | .version' "$lab/bundle/bundle.json")" \
        "Architecture: $(dpkg --print-architecture)" 'Maintainer: lab' 'Description: parts of the bundle' >"$root/DEBIAN/control"
    chmod -R u=rwX,go=rX "$root"
    dpkg-deb --root-owner-group -Zzstd -z3 --build "$root" "$work/site/apt/containerd.deb" >/dev/null
    rm -r "$root"
    # KubeMarine downloads with curl, which the hosts lack.
    ssh_ "$(first)" cat /var/lib/dpkg/status >"$work/status"
    curl_() { apt-get -qq -o Dir::State::status="$work/status" -o Dir::Cache="$work/site" -o Dir::Cache::archives=apt -o Dir::Cache::pkgcache= \
        -o Dir::Cache::srcpkgcache= -o APT::Sandbox::User=root install -y --download-only --no-install-recommends curl >/dev/null; }
    curl_ || { apt-get -qq update; curl_; }
    (cd "$work/site/apt" && dpkg-scanpackages . >Packages 2>/dev/null)
}

files() { # DIR: the downloads of one version
    local site p
    site=$work/site/$(version_of "$1")
    mkdir -p "$site"
    for p in kubeadm kubelet kubectl; do ln -s "$(part "$1" $p)" "$site/$p"; done
}

archives() {
    local t=$work/unpacked
    mkdir "$t"
    # KubeMarine expects the names of upstream's archive, without "./".
    tar -xzf "$(part "$lab" etcd)" -C "$t"
    (cd "$t" && tar -czf "$work/site/etcd.tar.gz" etcd-*)
    install -m 755 "$here/kubemarine_crictl.sh" "$t/crictl"
    tar -C "$t" -czf "$work/site/crictl.tar.gz" crictl
    rm -r "$t"
}

# What a site has before the installation: its package repository, and curl.
host() { # ADDRESS
    { echo 'set -e'
      echo "echo 'deb [trusted=yes] $site/apt ./' >/etc/apt/sources.list"
      echo 'apt-get -qq update; DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends curl >/dev/null 2>/run/apt.log || { cat /run/apt.log >&2; exit 1; }'; } | ssh_ "$1" sudo sh
    network "$1"
}

prepare() {
    local dirs=("$lab") registries=() d p
    for d in "$lab"/*/inventory.toml; do
        d=${d%/*}
        if [ -d "$d/bundle" ] && { [ -z "$to" ] || [ "$(version_of "$d")" = "$to" ]; }; then dirs+=("$d"); fi
    done
    [ -z "$to" ] || [ ${#dirs[@]} -gt 1 ] || fail "failed to find a bundle of $to in $lab. Hint: create the lab with --also $to"
    [ -x "$provision" ] || fail "failed to find $provision. Hint: set PROVISION_LAB_PROGRAM"
    for p in jq dpkg-dev iproute2; do dpkg-query -W $p >/dev/null 2>&1 || apt-get -qq install -y --no-install-recommends --no-remove $p >/dev/null; done
    [ -x "$venv/bin/kubemarine" ] || { python3 -m venv "$venv"; "$venv/bin/pip" -q --disable-pip-version-check install kubemarine==$release; }
    clean
    rm -rf "$work"
    trap clean EXIT
    packages
    archives
    find_bridge
    site=$(serve site "$venv/bin/python" -m http.server --bind "$bridge" --directory "$work/site" 0)
    for d in "${dirs[@]}"; do
        files "$d"
        p=$(serve "registry-$(version_of "$d")" "$provision" serve --allow-unsigned --plain-http --listen "$bridge:0" "$d/bundle")
        registries+=("$(version_of "$d")=$p")
    done
    for d in $(addresses); do host "$d"; done
    "$venv/bin/python" "$here/kubemarine_config.py" "$lab" "$(ssh_ "$(first)" cat /etc/debian_version)" "$site" "${registries[@]}"
    trap - EXIT
    echo "KubeMarine $release is prepared in $work"
}

peer() { PATH=$venv/bin:$PATH kubemarine "$@" --disable-dump; }

case $command in
clean) clean; exit ;;
prepare) [ -f "$lab/inventory.toml" ] || fail "failed to find a lab in $lab"; prepare; exit ;;
install | again | upgrade) [ -f "$work/servers" ] || fail "failed to find the servers of $lab. Hint: run prepare" ;;
*) usage ;;
esac
# An upgrade writes the new version to cluster.yaml.
current=$(sed -n 's/^ *kubernetesVersion: v//p' "$work/cluster.yaml")
case $command in
install) timed "$current" install --exclude $skip_install ;;
again) timed "$current" install --exclude $skip_again ;;
upgrade)
    [ -n "$to" ] || usage
    [ -f "$work/upgrade-$to.yaml" ] || fail "failed to find the procedure for $to. Hint: run prepare with $to"
    # For Kubernetes 1.34, KubeMarine renames this flag to that of etcd 3.6, which the lab's etcd 3.5 refuses. Not timed.
    kubectl_ -n kube-system get configmap kubeadm-config -o json |
        jq '.data.ClusterConfiguration |= sub(" *- name: experimental-watch-progress-notify-interval\n *value: [^\n]*\n"; "")' |
        kubectl_ replace -f - >/dev/null
    timed "$to" upgrade "upgrade-$to.yaml" --exclude $skip_upgrade
    ;;
esac
