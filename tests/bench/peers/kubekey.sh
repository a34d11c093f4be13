#!/usr/bin/env bash
# The peer KubeKey 4 on the hosts of a lab, with the binaries and images of the lab's bundle. `kk` must be in PATH.
# Usage: kubekey.sh LAB_DIR prepare             Not timed: lays out the files, starts the registry, prepares the hosts.
#        kubekey.sh LAB_DIR install | again     The last line is the total, until all nodes are Ready.
#        kubekey.sh LAB_DIR clean               Ends the registry.
# LAB_DIR: a lab of `provision lab up --no-apply`, with Kubernetes 1.34 or older. The logs are in LAB_DIR/kubekey.
# PROVISION_LAB_PROGRAM: the program that serves the bundle as a registry; by default, the release binary
set -euo pipefail
usage() { sed -n '3,5s/^# //p' "$0" >&2; exit 2; }
[ $# = 2 ] || usage
here=$(cd "$(dirname "$0")" && pwd) lab=$(realpath -m "$1") command=$2
work=$lab/kubekey
# shellcheck source=tests/bench/peers/common.sh
. "$here/common.sh"

release() { jq -r --arg name "$1" '.artifacts[] | select(.name == $name) | .version | ltrimstr("v")' "$lab/bundle/bundle.json"; } # PART
tag() { jq -r --arg name "/$1:" '.artifacts[].name | select(contains($name)) | split(":") | last' "$lab/bundle/bundle.json"; } # IMAGE
place() { install -D -m 644 /dev/stdin "$work/kubekey/$1"; } # PATH

# The files that KubeKey would download.
files() {
    local name version unpacked=$work/unpacked
    for name in kubeadm kubelet kubectl; do place "kube/v$(version_of "$lab")/amd64/$name" <"$(part "$lab" $name)"; done
    place "runc/v$(release runc)/amd64/runc.amd64" <"$(part "$lab" runc)"
    version=v$(release cni-plugins)
    place "cni/plugins/$version/amd64/cni-plugins-linux-amd64-$version.tgz" <"$(part "$lab" cni-plugins)"

    # It expects the names of upstream's archives, without "./".
    mkdir "$unpacked"
    for name in containerd etcd; do tar -C "$unpacked" -xzf "$(part "$lab" $name)"; done
    version=$(release containerd)
    tar -C "$unpacked" -c bin | gzip -1 | place "containerd/v$version/amd64/containerd-$version-linux-amd64.tar.gz"
    version=v$(release etcd)
    tar -C "$unpacked" -c "etcd-$version-linux-amd64" | gzip -1 | place "etcd/$version/amd64/etcd-$version-linux-amd64.tar.gz"

    # The bundle has neither helm nor crictl. KubeKey always installs both, so it gets placeholders, which saves it time.
    for name in linux-amd64/helm crictl; do install -D /bin/true "$unpacked/$name"; done
    tar -C "$unpacked" -cz linux-amd64 | place helm/v3.18.5/amd64/helm-v3.18.5-linux-amd64.tar.gz
    tar -C "$unpacked" -cz crictl | place crictl/v1.33.0/amd64/crictl-v1.33.0-linux-amd64.tar.gz
    rm -r "$unpacked"
}

inventory() {
    python3 -c 'import json, sys, tomllib; json.dump(tomllib.load(sys.stdin.buffer)["hosts"], sys.stdout)' <"$lab/inventory.toml" |
        jq --arg key "$lab/id_ed25519" 'def group($role): {hosts: map(select(.role == $role).name)}; {
            apiVersion: "kubekey.kubesphere.io/v1", kind: "Inventory", metadata: {name: "default"},
            spec: {
                hosts: INDEX(.name) | map_values({internal_ipv4: .address, connector: {type: "ssh", host: .address, user: "admin", private_key: $key}}),
                groups: {k8s_cluster: {groups: ["kube_control_plane", "kube_worker"]},
                    kube_control_plane: group("control-plane"), etcd: group("control-plane"), kube_worker: group("worker")}
            }}'
}

# etcd runs as a systemd unit on the control planes, which is KubeKey's default. What is turned off here only saves it time.
settings() { # URL of the registry
    cat <<END
apiVersion: kubekey.kubesphere.io/v1
kind: Config
spec:
  download: {fetch: false}
  native: {ntp: {enabled: false}, timezone: "", set_hostname: false}
  storage_class: {local: {enabled: false}}
  etcd: {etcd_version: v$(release etcd)}
  dns: {nodelocaldns: {enabled: false}, coredns: {image: {tag: "$(tag coredns)"}}}
  cni: {type: none, cni_plugins_version: v$(release cni-plugins), pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
  kubernetes:
    kube_version: v$(version_of "$lab")
    helm_version: v3.18.5
    sandbox_image: {tag: "$(tag pause)"}
    control_plane_endpoint: {type: haproxy, haproxy: {image: {tag: "$(tag haproxy)"}}}
    kube_proxy: {mode: iptables, config: {conntrack: {maxPerCore: 0}}}
    kubelet: {extra_args: {image-gc-high-threshold: "100"}}
  cri:
    cgroup_driver: cgroupfs
    crictl_version: v1.33.0
    containerd_version: v$(release containerd)
    runc_version: v$(release runc)
    containerd:
      config:
        plugins:
          io.containerd.grpc.v1.cri:
            restrict_oom_score_adj: true
            registry: {mirrors: {registry.k8s.io: {endpoint: ["$1"]}, docker.io: {endpoint: ["$1"]}}}
END
}

# The hosts share the kernel with this machine, so KubeKey must not change its settings, its swap or its page cache.
protect_kernel() { # ADDRESS
    ssh_ "$1" sudo sh -e <<'END'
ln -sf /bin/true /usr/local/sbin/sysctl
ln -sf /bin/true /usr/local/sbin/swapoff
mount --bind /dev/null /proc/sys/vm/drop_caches
END
}

prepare() {
    local address registry
    command -v kk >/dev/null || fail "failed to find kk in PATH"
    clean
    rm -rf "$work"
    trap clean EXIT

    files
    find_bridge
    registry=$(serve registry "$provision" serve --allow-unsigned --plain-http --listen "$bridge:0" "$lab/bundle")
    inventory >"$work/inventory.yaml"
    settings "$registry" >"$work/config.yaml"
    cp -a /etc "$work/etc"
    for address in $(addresses); do
        network "$address"
        protect_kernel "$address"
    done
    trap - EXIT
}

# KubeKey also edits /etc/sudoers of the machine that runs it, so it gets a copy of /etc.
peer() { unshare --mount sh -c 'mount --bind etc /etc && exec kk "$@"' - "$@" --workdir "$work" -i inventory.yaml -c config.yaml; }

case $command in
prepare | clean) "$command" ;;
install | again) timed "$(version_of "$lab")" create cluster ;;
*) usage ;;
esac
