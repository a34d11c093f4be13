#!/usr/bin/env bash
# Builds a cluster without provision that has the layout which Kubespray leaves: certificates behind a link, etcd as a unit
# with its own CA, a kubelet with its own files and address, limits in containerd's unit, a balancer on each worker, and a
# CoreDNS that is not kubeadm's.
# Usage: spray_layout.sh LAB_DIR HOST...     The first host runs `kubeadm init`.
set -euo pipefail
lab=$1
shift
# shellcheck source=tests/lab/other_installer.sh
. "$(dirname "$0")/other_installer.sh"
first=$1 certs=/etc/ssl/etcd/ssl
mapfile -t planes < <(printf '%s\n' "$@" | grep ^cp)
each() { local h; for h in "${planes[@]}"; do printf '%s\n' "$1" | sed "s/NUMBER/${h#cp}/; s/ADDRESS/$(address "$h")/"; done; }

mkdir "$lab/etcd" && cd "$lab/etcd"
openssl req -x509 -newkey rsa:2048 -nodes -days 36500 -subj /CN=etcd-ca -keyout ca-key.pem -out ca.pem 2>/dev/null
for name in $(each member-cpNUMBER) $(each node-cpNUMBER); do
    openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj "/CN=$name" -CA ca.pem -CAkey ca-key.pem -keyout "$name-key.pem" -out "$name.pem" \
        -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:127.0.0.1,$(each IP:ADDRESS | paste -sd,)" 2>/dev/null
done

node() {
    local p
    for p in kubeadm kubelet kubectl runc; do blob $p | on "$1" install -m 755 /dev/stdin /usr/local/bin/$p; done
    blob containerd | on "$1" tar -xzf - -C /usr/local
    on "$1" mkdir -p /opt/cni/bin /etc/cni/net.d /etc/containerd /etc/kubernetes/{manifests,ssl} /etc/haproxy
    blob cni-plugins | on "$1" tar -xzf - -C /opt/cni/bin
    run "$1" <<SCRIPT
$(network "$1")
ln -s /etc/kubernetes/ssl /etc/kubernetes/pki
ctr oci spec | sed -E 's/("(hard|soft)": )1024/\1 19000/' >/etc/containerd/base.json
containerd config default | sed -e 's/\(restrict_oom_score_adj =\).*/\1 true/' -e 's|/usr/lib/cni|/opt/cni/bin|' \
    -e 's|registry.k8s.io/pause:[0-9.]*|registry.k8s.io/pause:$(tag pause)|' \
    -e '/runtimes.runc]/,/base_runtime_spec/s|\(base_runtime_spec =\).*|\1 "/etc/containerd/base.json"|' >/etc/containerd/config.toml
echo 'OWN="--node-ip=$(address "$1") --hostname-override=$1 --v=2"' >/etc/kubernetes/kubelet.env
cat >/etc/kubernetes/kubelet-config.yaml <<'END'
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $(address "$1")
authentication: {x509: {clientCAFile: /etc/kubernetes/ssl/ca.crt}}
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: cgroupfs
clusterDNS: [10.100.0.3]
clusterDomain: cluster.local
rotateCertificates: true
nodeStatusUpdateFrequency: 4s
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 50Mi, nodefs.available: 1%, imagefs.available: 1%}
END
cd /etc/systemd/system
unit() { printf '%s\n' '[Service]' Restart=always RestartSec=2 "\$@" '[Install]' WantedBy=multi-user.target; }
unit ExecStart=/usr/local/bin/containerd Type=notify Delegate=yes KillMode=process LimitNOFILE=19000 >containerd.service
unit EnvironmentFile=/etc/kubernetes/kubelet.env 'ExecStart=/usr/local/bin/kubelet \$OWN --config=/etc/kubernetes/kubelet-config.yaml \
    --kubeconfig=/etc/kubernetes/kubelet.conf --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf' >kubelet.service
case $1 in cp*) unit ExecStart=/usr/local/bin/etcd Type=notify EnvironmentFile=/etc/etcd.env >etcd.service ;; esac
systemctl daemon-reload; systemctl -q enable --now containerd; systemctl -q enable kubelet
SCRIPT
    images "$1" /etcd:
    case $1 in cp*) member "$1" ;; *) balancer "$1" ;; esac
}

member() {
    blob etcd | on "$1" tar -xzf - -C /usr/local/bin --transform "'s|.*/||'" --wildcards "'*/etcd'" "'*/etcdctl'"
    on "$1" mkdir -p $certs
    tar -cf - ./*.pem | on "$1" tar -xf - -C $certs
    run "$1" <<SCRIPT
cat >/etc/etcd.env <<'END'
ETCD_NAME=etcd${1#cp}
ETCD_DATA_DIR=/var/lib/etcd
ETCD_ELECTION_TIMEOUT=5000
ETCD_HEARTBEAT_INTERVAL=250
ETCD_INITIAL_CLUSTER=$(each etcdNUMBER=https://ADDRESS:2380 | paste -sd,)
ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:2379,https://$(address "$1"):2379
ETCD_ADVERTISE_CLIENT_URLS=https://$(address "$1"):2379
$(for key in LISTEN INITIAL_ADVERTISE; do echo "ETCD_${key}_PEER_URLS=https://$(address "$1"):2380"; done)
$(for side in ETCD ETCD_PEER; do
        printf "$side%s\n" _CLIENT_CERT_AUTH=true "_TRUSTED_CA_FILE=$certs/ca.pem" "_CERT_FILE=$certs/member-$1.pem" "_KEY_FILE=$certs/member-$1-key.pem"
    done)
END
echo '{"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration",
  "clientConnection": {"kubeconfig": "/etc/kubernetes/scheduler.conf"}}' >/etc/kubernetes/scheduling.yaml
systemctl -q enable etcd; systemctl start --no-block etcd
SCRIPT
}

# Like nginx, this balancer does not share its port.
balancer() {
    run "$1" <<SCRIPT
printf '%s\n' global ' noreuseport' ' maxconn 1000' defaults ' timeout connect 2s' ' timeout client 1h' ' timeout server 1h' ' option redispatch 1' \
    'listen api' ' bind 127.0.0.1:6443' "$(each ' server cpNUMBER ADDRESS:6443 check')" >/etc/haproxy/haproxy.cfg
cat >/etc/kubernetes/manifests/haproxy.yml <<'END'
apiVersion: v1
kind: Pod
metadata: {name: balancer, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - {name: balancer, image: "docker.io/library/haproxy:$(tag haproxy)", command: [haproxy, -db, -f, /etc/site/haproxy.cfg], volumeMounts: [{name: config, mountPath: /etc/site}]}
  volumes:
  - name: config
    hostPath:
      path: /etc/haproxy
END
SCRIPT
}
all node "$@"

ignored='--ignore-preflight-errors SystemVerification,DirAvailable--etc-kubernetes-manifests'
run "$first" <<SCRIPT
timeout 120 sh -c 'until systemctl -q is-active etcd; do sleep 1; done'
cat >/root/kubeadm.yaml <<'END'
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $(address "$first")}
certificateKey: "$(printf %064d 7)"
bootstrapTokens: [{token: abcdef.0123456789abcdef, ttl: 1h}]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(tag kube-apiserver)
clusterName: cluster.local
certificatesDir: /etc/kubernetes/ssl
controlPlaneEndpoint: $(address "$first"):6443
networking: {podSubnet: 10.200.0.0/16, serviceSubnet: 10.100.0.0/16}
dns: {disabled: true}
etcd:
  external: {endpoints: [$(each '"https://ADDRESS:2379"' | paste -sd,)], caFile: $certs/ca.pem, certFile: $certs/node-$first.pem, keyFile: $certs/node-$first-key.pem}
apiServer: {certSANs: [localhost, 127.0.0.1]}
controllerManager: {extraArgs: [{name: allocate-node-cidrs, value: "false"}]}
scheduler:
  extraArgs: [{name: config, value: /etc/kubernetes/scheduling.yaml}]
  extraVolumes: [{name: config, hostPath: /etc/kubernetes/scheduling.yaml, mountPath: /etc/kubernetes/scheduling.yaml, readOnly: true}]
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
hostnameOverride: $first
conntrack: {maxPerCore: 0, min: 0}
END
kubeadm init --config /root/kubeadm.yaml --upload-certs $ignored
export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl -n kube-system get configmap kube-proxy -o yaml | sed 's|server: .*|server: https://127.0.0.1:6443|' | kubectl replace -f -
kubectl -n kube-system rollout restart daemonset kube-proxy
SCRIPT
join() {
    local own="sed -i 's|server: .*|server: https://localhost:6443|' /etc/kubernetes/kubelet.conf; systemctl restart kubelet" plane=''
    case $1 in cp*) own='' plane="--control-plane --apiserver-advertise-address $(address "$1") --certificate-key $(printf %064d 7)" ;; esac
    run "$1" <<<"kubeadm join $(address "$first"):6443 --token abcdef.0123456789abcdef --discovery-token-unsafe-skip-ca-verification $ignored $plane; $own"
}
all join "${@:2}"

run "$first" <<SCRIPT
export KUBECONFIG=/etc/kubernetes/admin.conf
sed 's/disabled: true/imageTag: $(tag coredns)/' /root/kubeadm.yaml >/root/dns.yaml
kubeadm init phase addon coredns --config /root/dns.yaml --print-manifest |
    sed -e '/forward \./,/}/d' -e '/^ *disable /d' -e 's/^  name: kube-dns/  name: coredns/' -e 's/10\.100\.0\.10/10.100.0.3/' -e '/resourceVersion/d' >/root/objects.yaml
kubectl wait --for condition=Ready node --all --timeout 150s
kubectl create -f /root/objects.yaml
kubectl -n kube-system rollout status deployment coredns --timeout 150s
SCRIPT
