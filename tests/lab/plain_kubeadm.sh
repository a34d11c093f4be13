#!/usr/bin/env bash
# Builds a cluster on the hosts of a lab as an administrator would, without provision: the programs and units are where
# the packages of Kubernetes and containerd put them, and kubeadm gets settings of the site. Only the programs and images
# are from the lab's bundle.
# Usage: plain_kubeadm.sh LAB_DIR ENDPOINT     ENDPOINT is HOST:PORT of a load balancer for the control planes.
set -euo pipefail
lab=$1 endpoint=$2
# shellcheck source=tests/lab/other_installer.sh
. "$(dirname "$0")/other_installer.sh"

packages() {
    local p
    for p in kubeadm kubelet kubectl runc; do blob $p | on "$1" install -m 755 /dev/stdin /usr/bin/$p; done
    blob containerd | on "$1" tar -xzf - -C /usr
    on "$1" mkdir -p /opt/cni/bin /etc/cni/net.d /etc/containerd /etc/kubernetes/manifests /usr/lib/systemd/system/kubelet.service.d
    blob cni-plugins | on "$1" tar -xzf - -C /opt/cni/bin
    run "$1" <<SCRIPT
cd /usr/lib/systemd/system
printf '%s\n' '[Service]' ExecStart=/usr/bin/containerd Type=notify Delegate=yes KillMode=process Restart=always \
    '[Install]' WantedBy=multi-user.target >containerd.service
printf '%s\n' '[Service]' ExecStart=/usr/bin/kubelet Restart=always StartLimitInterval=0 RestartSec=10 \
    '[Install]' WantedBy=multi-user.target >kubelet.service
cat >kubelet.service.d/10-kubeadm.conf <<'END'
[Service]
Environment="KUBELET_KUBECONFIG_ARGS=--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf"
Environment="KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml"
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=
ExecStart=/usr/bin/kubelet \$KUBELET_KUBECONFIG_ARGS \$KUBELET_CONFIG_ARGS \$KUBELET_KUBEADM_ARGS \$KUBELET_EXTRA_ARGS
END
echo 'KUBELET_EXTRA_ARGS=--node-ip=$(address "$1") --registry-qps=9$([ "$1" != w1 ] || echo ' --max-pods 77')' >/etc/default/kubelet
containerd config default | sed -e 's/\(restrict_oom_score_adj =\).*/\1 true/' -e 's/\(max_container_log_line_size =\).*/\1 32768/' \
    -e 's|/usr/lib/cni|/opt/cni/bin|' -e 's|registry.k8s.io/pause:[0-9.]*|registry.k8s.io/pause:$(tag pause)|' >/etc/containerd/config.toml
$(network "$1")
echo '# built by the site' >>/opt/cni/bin/portmap
systemctl daemon-reload; systemctl -q enable --now containerd; systemctl -q enable kubelet
case $1 in cp*)
    mkdir -p /etc/site
    echo '{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata", "resources": [{"resources": ["secrets"]}]}]}' >/etc/site/audit.yaml
esac
SCRIPT
    images "$1" haproxy
}
all packages "${nodes[@]}"

run cp1 <<SCRIPT
cat >/root/kubeadm.yaml <<'END'
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $(address cp1)}
certificateKey: "$(printf %064d 7)"
bootstrapTokens: [{token: abcdef.0123456789abcdef, ttl: 1h}]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(tag kube-apiserver)
controlPlaneEndpoint: $endpoint
networking: {podSubnet: 10.200.0.0/16, serviceSubnet: 10.100.0.0/16, dnsDomain: site.internal}
apiServer:
  certSANs: [api.site.example]
  extraArgs: [{name: audit-policy-file, value: /etc/site/audit.yaml}, {name: audit-log-path, value: /var/log/site/audit.log}]
  extraVolumes:
  - {name: policy, hostPath: /etc/site/audit.yaml, mountPath: /etc/site/audit.yaml, readOnly: true, pathType: File}
  - {name: audit, hostPath: /var/log/site, mountPath: /var/log/site, pathType: DirectoryOrCreate}
controllerManager: {extraArgs: [{name: allocate-node-cidrs, value: "false"}, {name: terminated-pod-gc-threshold, value: "100"}]}
etcd: {local: {imageTag: "$(tag etcd)", extraArgs: [{name: quota-backend-bytes, value: "3000000000"}]}}
dns: {imageTag: "$(tag coredns)"}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
nodeStatusUpdateFrequency: 4s
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 50Mi, nodefs.available: 1%, imagefs.available: 1%}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
conntrack: {maxPerCore: 0, min: 0}
END
kubeadm init --config /root/kubeadm.yaml --upload-certs --ignore-preflight-errors SystemVerification
export KUBECONFIG=/etc/kubernetes/admin.conf
# The site has no name server, and the lab's CoreDNS is older than the option "disable".
kubectl -n kube-system get configmap coredns -o yaml | sed -e '/forward \./,/}/d' -e '/^ *disable /d' | kubectl replace -f -
SCRIPT
join() {
    local plane=''
    case $1 in cp*) plane="--control-plane --apiserver-advertise-address $(address "$1") --certificate-key $(printf %064d 7)" ;; esac
    run "$1" <<<"kubeadm join $endpoint --token abcdef.0123456789abcdef --discovery-token-unsafe-skip-ca-verification --ignore-preflight-errors SystemVerification $plane"
}
for h in "${nodes[@]:1}"; do case $h in cp*) join "$h" ;; esac; done
mapfile -t workers < <(grep -o '^w[0-9]*' <<<"$hosts")
all join "${workers[@]}"

# Edits that kubeadm's configuration does not have.
edit() {
    case $1 in w*) return ;; esac
    run "$1" <<'SCRIPT'
sed -e 's/^    - kube-scheduler$/&\n    - --kube-api-qps=60/' -e 's/cpu: 100m/cpu: 120m/' \
    -e 's/^    image: .*/&\n    env: [{name: GOGC, value: "80"}]/' /etc/kubernetes/manifests/kube-scheduler.yaml >/root/edited
mv /root/edited /etc/kubernetes/manifests/kube-scheduler.yaml
SCRIPT
}
all edit "${nodes[@]}"
run cp1 <<'SCRIPT'
export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl label node w1 disk=ssd
kubectl wait --for condition=Ready node --all --timeout 300s
kubectl -n kube-system rollout restart deployment coredns
kubectl -n kube-system rollout status deployment coredns --timeout 300s
SCRIPT
