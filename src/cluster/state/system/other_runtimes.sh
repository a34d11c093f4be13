# other_runtimes: prints `runtime.NAME=EVIDENCE` for each container runtime that provision did not install and that runs,
# starts at boot or has data. A program that was never used is not reported.
other_runtimes() {
    # On most hosts, one question about all their units is enough.
    _may_run=yes
    systemctl -q is-active docker.socket snap.docker.dockerd docker crio k3s-agent k3s rke2-agent rke2-server k0sworker k0scontroller \
        snap.microk8s.daemon-containerd 2>/dev/null || _may_run=no
    other_runtime Docker 'docker.socket snap.docker.dockerd docker' /var/lib/docker /var/snap/docker/common/var-lib-docker \
        "$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null)"
    other_runtime CRI-O crio /var/lib/crio
    other_runtime k3s 'k3s-agent k3s' /var/lib/rancher/k3s
    other_runtime RKE2 'rke2-agent rke2-server' /var/lib/rancher/rke2
    other_runtime k0s 'k0sworker k0scontroller' /var/lib/k0s
    other_runtime MicroK8s snap.microk8s.daemon-containerd /var/snap/microk8s/common
    _may_run=yes
    if [ -s /var/lib/provision-runtime/containerd ]; then
        echo 'runtime.containerd=it was there before provision'
    elif [ ! -s /etc/provision/cluster ]; then
        other_runtime containerd containerd /var/lib/containerd \
            "$(sed -n 's/^root *= *.\(\/.*\).$/\1/p' /etc/containerd/config.toml 2>/dev/null)"
    elif [ -e /usr/bin/containerd ] && [ -n "$(find /var/lib/containerd/io.containerd.metadata.v1.bolt -prune ! -newer /etc/provision/cluster 2>/dev/null)" ]; then
        # Earlier versions replaced a packaged containerd without a record. Its database is older than the claim.
        echo 'runtime.containerd=it was there before provision'
    fi
}
# other_runtime NAME UNITS DIRECTORY...
other_runtime() {
    _name=$1 _units=$2; shift 2
    # shellcheck disable=SC2086 # A list of units.
    if [ "$_may_run" != no ] && systemctl -q is-active $_units 2>/dev/null; then echo "runtime.$_name=it runs"; return; fi
    for _dir; do
        for _file in "${_dir:-/nonexistent}"/*; do
            if [ -e "$_file" ] && [ "${_file##*/}" != lost+found ]; then echo "runtime.$_name=it has data in $_dir"; return; fi
        done
    done
    for _unit in $_units; do
        if is_enabled "$_unit"; then echo "runtime.$_name=it starts at boot"; return; fi
    done
}
# is_enabled UNIT: systemctl reads all directories of units, so it runs only for a unit that has a link in one of them.
is_enabled() {
    for _link in /etc/systemd/system/*.wants/"$1"* /etc/systemd/system/*.requires/"$1"*; do
        [ -L "$_link" ] || continue
        [ "$(systemctl is-enabled "$1" 2>/dev/null)" = enabled ]
        return
    done
    return 1
}
