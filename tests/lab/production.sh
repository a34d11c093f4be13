#!/usr/bin/env bash
# The real components of a production cluster together on one cluster of site hosts, through the life of the cluster. The
# application is that of the manual's walkthrough. Each step ends with a healthy cluster and a plan without changes.
# Usage: production.sh DIR [STEP...]
# DIR has what no test can build (see "Real components" in the manual's page about the lab):
#   charts/NAME    the chart of each component of production/inventory.toml
#   older/traefik  an earlier version of that chart
#   images         an OCI layout with their images and that of the application
#   with.toml      optional: more tables for the inventory, like [platform.cni.values]
# With steps, only these run, and the lab stays. Its files are in PROVISION_LAB_WORK, which must then be set.
# PROVISION_LAB_DIST: two minor versions of Kubernetes. PROVISION_LAB_PROGRAM: the program; by default, the release binary.
set -euo pipefail
name=production steps=(hosts install application upgrade component reboot remove restore)
# shellcheck source=tests/lab/production/common.sh
. "$(dirname "$0")/production/common.sh"

door() { k -n traefik get service traefik -o 'jsonpath={.status.loadBalancer.ingress[0].ip}'; }
page() { curl -fsS --noproxy '*' -m 5 --cacert web.crt --resolve "shop.example.internal:443:$1" https://shop.example.internal/; }
under_load() { # COMMAND...: no request through the Ingress may fail while it runs
    local address code=0
    address=$(door)
    touch loading
    while [ -e loading ] && kill -0 $$; do
        if out=$(page "$address" 2>&1); then echo ok; else echo "$(date +%T) $out"; fi
        sleep 0.1
    done >requests.log &
    "$@" || code=$?
    rm loading && wait $!
    say "$(grep -cvx ok requests.log) of $(wc -l <requests.log) requests failed"
    [ $code = 0 ] || fail "$*"
    grep -qx ok requests.log && ! grep -vx ok requests.log || fail "requests failed"
}

hosts() {
    local walkthrough=$root/docs/src/platform/walkthrough.md
    mkdir -p shop/templates
    printf 'apiVersion: v2\nname: shop\nversion: 1.0.0\n' >shop/Chart.yaml
    # Without its last object, which is a policy of Kyverno.
    sed -n '/^apiVersion: apps\/v1/,/^apiVersion: kyverno/p' "$walkthrough" | sed '$d' >shop/templates/shop.yaml
    rm -f backup.key && age-keygen -o backup.key 2>/dev/null
    ln -sfn "$dir/older/traefik" traefik
    local image
    image=docker.io/library/traefik:$(sed -n 's/^appVersion: //p' "$dir/charts/traefik/Chart.yaml")
    sed "s|CHARTS|$dir/charts|; s|WORK|$work|; s|RECIPIENT|$(age-keygen -y backup.key)|; s|NEW_TRAEFIK|$image|" \
        "$root/tests/lab/production/inventory.toml" >with.toml
    [ ! -e "$dir/with.toml" ] || cat "$dir/with.toml" >>with.toml
    serve_helm
    "$provision" lab down --name production
    "$provision" lab up --name production --os site --control-planes 1 --workers 3 --no-apply --also "$to" --with with.toml --images "$dir/images"
    share_mounts cp1 w1 w2 w3
    use "$lab"
}

install() {
    "$provision" bundle verify bundle -i inventory.toml --egress
    "$provision" apply -y
    settled
}

application() {
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=shop -addext subjectAltName=DNS:shop.example.internal \
        -keyout web.key -out web.crt 2>/dev/null
    k apply -f - <<<"{apiVersion: v1, kind: Secret, metadata: {name: web-tls, namespace: shop}, type: kubernetes.io/tls,
        data: {tls.crt: $(base64 -w0 web.crt), tls.key: $(base64 -w0 web.key)}}"
    must "the application answers with TLS" page "$(door)"
    must "kubectl top has all nodes" says w3 k top nodes
    local query='/api/v1/namespaces/monitoring/services/prometheus-operated:9090/proxy/api/v1/query?query='
    for metric in cilium_version metallb_k8s_client_updates_total traefik_open_connections gatekeeper_constraints kube_node_info provision_version_info; do
        must "Prometheus has $metric" says '"value"' k get --raw "$query$metric"
    done
    k -n kube-system delete pod client --ignore-not-found
    k run client --image docker.io/library/busybox:1.37.0 --overrides '{"spec": {"nodeName": "w1", "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "web", "image": "docker.io/library/busybox:1.37.0", "command": ["httpd", "-f", "-h", "/etc"],
        "ports": [{"containerPort": 80, "hostPort": 8081}]}]}}' --namespace kube-system
    k -n kube-system wait pod/client --for=condition=Ready --timeout=300s
    says Terminated k -n kube-system exec client -- sh -c 'timeout 5 wget -qO- http://web.shop.svc; :' || fail "the application is not isolated"
    must "a hostPort answers" says client curl -sS --noproxy '*' -m 3 "http://$(k get node w1 -o 'jsonpath={.status.addresses[0].address}'):8081/hostname"
    k -n kube-system delete pod client
    settled
}

upgrade() {
    use "$lab/$to"
    under_load "$provision" apply -y
    [ "$(k get nodes | grep -c " Ready .* v$to")" = 4 ] || fail "$(k get nodes)"
    settled
}

# Another manager has changed a field of the release and one of a definition.
component() {
    k -n traefik patch deployment traefik --field-manager other -p '{"spec": {"minReadySeconds": 1}}'
    local before definition=(get crd middlewares.traefik.io -o 'jsonpath={.spec}')
    before=$(k "${definition[@]}")
    ln -sfn "$dir/charts/traefik" traefik
    # The registry of the lab, which `lab up` has stopped.
    REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY=${XDG_CACHE_HOME:-$HOME/.cache}/provision/lab/registry \
        REGISTRY_HTTP_ADDR=$(sed -n 's|^"quay.io" = "http://\(.*\)"$|\1|p' inventory.toml) \
        docker-registry serve <(echo 'version: 0.1') >registry.log 2>&1 &
    servers+=($!)
    must "the registry listens" grep -q 'listening on' registry.log
    "$provision" bundle lock --update charts
    rm -rf bundle
    "$provision" bundle build -o bundle
    PASSWORD=lab "$provision" bundle sign bundle --key "$lab/signer.key" --password-env PASSWORD
    under_load "$provision" apply -y
    diff -q "$dir"/{older,charts}/traefik/crds/traefik.io_middlewares.yaml >/dev/null || [ "$before" != "$(k "${definition[@]}")" ] ||
        fail "the definitions were not upgraded"
    settled
    say "other values for Cilium do not announce new keys"
    sed 's/^name = "cilium"$/&\nencryption = true/' inventory.toml >other.toml
    "$provision" plan -i other.toml >plan.log
    grep -q 'changes ConfigMap kube-system/cilium-config' plan.log && ! grep Secret plan.log || fail "$(cat plan.log)"
}

reboot() {
    local boot
    boot=$(on w2 'stat -c %z /proc/1')
    on w2 'systemctl reboot' || true
    must "w2 has booted" on w2 "[ \"\$(stat -c %z /proc/1)\" != '$boot' ] && systemctl is-active kubelet"
    must "the application answers" page "$(door)"
    must "all checks pass" "$provision" verify
    settled
}

remove() {
    "$provision" node remove w3 --confirm w3
    forget w3 inventory.toml
    local left
    left=$(on w3 'ls /sys/class/net /etc/cni/net.d /etc/sysctl.d /sys/fs/bpf/tc/globals /sys/fs/bpf /run; iptables-save; ip route' 2>/dev/null) || true
    ! grep -i cilium <<<"$left" || fail "w3 has parts of Cilium"
    must "the application answers" page "$(door)"
    settled
}

restore() {
    rm -rf backups
    "$provision" etcd snapshot -o backups
    k create configmap later
    on cp1 'rm -rf /var/lib/etcd/member && pkill -KILL -x etcd' # starts again, empty, and is its own quorum
    "$provision" etcd restore backups/*.age --identity backup.key --allow-unsigned --force-data-loss --confirm production
    says NotFound k get configmap later || fail "the cluster has a later state"
    must "the application answers" page "$(door)"
    must "all checks pass" "$provision" verify
    settled
}

run_steps
