#!/bin/sh
# The states in which a node begins, and the functions that save and restore a state.
set -e
[ -e /kills/command ] || { echo "these functions are only for the node of node.sh" >&2; exit 1; }
volume=/var/lib/kubelet/pods/1/volume
mount_volume() { [ ! -d $volume ] || mount --bind /data/volume $volume; }
save() { mkdir /saved && cp -a --parents /etc /run /opt /var /data /usr/local/bin /saved && mount_volume; }
restore() {
    umount $volume 2>/dev/null || :
    # shellcheck disable=SC2114 # They belong to the node in memory.
    rm -rf /etc /run /opt /var /data /usr/local/bin
    cp -a /saved/etc /saved/run /saved/opt /saved/var /saved/data / && cp -a /saved/usr/local/bin /usr/local && mount_volume
}
# write PATH LINE...
write() {
    path=$1
    shift
    mkdir -p "${path%/*}" && printf '%s\n' "$@" >"$path"
    case $path in *.key) chmod 600 "$path" ;; /usr/local/bin/*) chmod 755 "$path" ;; esac
}
files() { for file; do write "$file" "old $file"; done; }

worker() {
    mkdir -p /run/node/active /run/node/enabled /run/node/pods /run/private
    files /etc/containerd/config.toml /etc/systemd/system/containerd.service /etc/systemd/system/kubelet.service \
        /usr/local/bin/kubeadm /etc/kubernetes/kubelet.conf /etc/kubernetes/pki/ca.crt /etc/provision/cluster
    write /usr/local/bin/containerd '#!/bin/sh'
    write /usr/local/bin/kubelet '#!/bin/sh' 'echo Kubernetes v1.35.0'
    write /var/lib/kubelet/config.yaml 'maxPods: 1'
    write /var/lib/kubelet/kubeadm-flags.env 'KUBELET_KUBEADM_ARGS="--v=1"'
    systemctl daemon-reload
    for unit in containerd kubelet; do systemctl enable $unit && systemctl start $unit; done
}
control_plane() {
    files /etc/kubernetes/admin.conf /etc/kubernetes/pki/ca.key /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key \
        /etc/kubernetes/manifests/site.yaml
    write /tmp/config 'etcd --v=1' 'kube-apiserver --v=1' 'kube-controller-manager --v=1' 'kube-scheduler --v=1'
    (
        umask 077
        kubeadm init phase etcd local --config /tmp/config
        for c in apiserver controller-manager scheduler; do kubeadm init phase control-plane $c --config /tmp/config; done
    )
    worker
}
# The new kubelet never becomes Ready.
upgraded() {
    write /usr/local/bin/kubelet '#!/bin/sh' 'echo Kubernetes v1.36.2 # unready'
    write /usr/local/bin/containerd '#!/bin/sh' '# new'
    write /usr/local/bin/kubeadm new
    write /var/lib/kubelet/config.yaml 'maxPods: 2'
    write /var/lib/provision/upgrade/kubeadm v1.36.2
    systemctl restart containerd && systemctl restart kubelet
}
# Files of the site, also in a volume of a pod and in files that provision has changed.
site() {
    files /data/volume/file /etc/systemd/system/site.service /etc/cni/net.d/site.conf /usr/local/bin/site
    mkdir -p $volume
    write /etc/fstab '/dev/a / ext4 defaults' '# provision: /dev/b none swap sw'
    write /etc/hosts '192.0.2.9 site' '# BEGIN provision api endpoint' '192.0.2.1 api' '# END provision api endpoint'
    systemctl daemon-reload
}
