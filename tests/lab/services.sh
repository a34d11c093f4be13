#!/usr/bin/env bash
# The real components for logs and secrets together on one hardened cluster, through an upgrade, a reboot, and a stop of the
# cluster. Each step ends with a healthy cluster and a plan without changes.
# Usage: services.sh DIR [STEP...]
# DIR has what no test can build (see "Real components" in the manual's page about the lab):
#   charts   the charts of the components of production/services.toml, as `helm pull --untar` writes them
#   images   an OCI layout with their images
#   catalog  optional: files that replace those of the catalogue, for programs that differ from the published images
# With steps, only these run, and the lab stays. Its files are in PROVISION_LAB_WORK, which must then be set.
# PROVISION_LAB_DIST: two minor versions of Kubernetes. PROVISION_LAB_PROGRAM: the program; by default, the release binary.
set -euo pipefail
name=services steps=(hosts install logs initialise secrets upgrade reboot power)
# shellcheck source=tests/lab/production/common.sh
. "$(dirname "$0")/production/common.sh"

busybox=docker.io/library/busybox:1.37.0
restricted='securityContext: {runAsNonRoot: true, runAsUser: 100, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]},
    seccompProfile: {type: RuntimeDefault}}'
rm -rf catalog && cp -r "$root/bundles/catalog" catalog
[ ! -e "$dir/catalog" ] || cp "$dir"/catalog/*.toml catalog/

verified() { must "all checks pass" "$provision" verify; settled; }

hosts() {
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=openbao -keyout bao.key -out bao.crt 2>/dev/null \
        -addext 'subjectAltName=DNS:openbao.openbao.svc,DNS:*.openbao-internal,DNS:*.openbao-internal.openbao.svc,IP:127.0.0.1'
    sed "s|CHARTS|$dir/charts|; s|WORK|$work|g" "$root/tests/lab/production/services.toml" >with.toml
    serve_helm
    "$provision" lab down --name $name
    "$provision" lab up --name $name --control-planes 1 --workers 3 --no-apply --also "$to" --with with.toml --images "$dir/images"
    use "$lab"
}

install() {
    "$provision" bundle verify bundle -i inventory.toml --egress
    "$provision" apply -y
    settled
}

print_line() { # TEXT: a pod prints it
    k apply -f - <<<"{apiVersion: v1, kind: Pod, metadata: {name: $1}, spec: {restartPolicy: Never, terminationGracePeriodSeconds: 0,
        containers: [{name: echo, image: $busybox, command: [sh, -c, 'echo printed $1; sleep 600'], $restricted}]}}"
    must "a pod has printed $1" says "printed $1" k logs "$1"
}
# Loki's own log and the audit log quote each query, so a text alone proves nothing.
loki_has() { # NAMESPACE TEXT CONDITION: whether a record with that text fulfils this filter of jq
    local query="{cluster=\"$name\", namespace=\"$1\"} |= \"$2\""
    k get --raw "/api/v1/namespaces/loki/services/loki:3100/proxy/loki/api/v1/query_range?query=$(jq -rn --arg q "$query" '$q | @uri')" |
        jq -e --arg text "$2" "any(.data.result[].values[][1] | fromjson; $3)"
}
has_line() { loki_has default "printed $1" '.log == $text'; }
lines_arrive() {
    local id=line-$RANDOM
    print_line $id
    must "Loki has that line" has_line $id
    must "Loki has the event of the audit log for that pod" loki_has '' $id '.log | fromjson? | .verb == "create" and .objectRef.name == $text'
    k delete pod $id
}

logs() {
    lines_arrive
    must "Loki has the journal of a kubelet" loki_has '' kubelet.service '._SYSTEMD_UNIT == $text'
    k -n loki scale statefulset loki --replicas 0
    k -n loki wait pod/loki-0 --for delete --timeout 120s
    local id=late-$RANDOM
    print_line $id
    # Longer than the one retry of an output by default, and the senders lose their memory.
    sleep 30
    k delete pod $id
    k -n logging delete pods --all
    k -n loki scale statefulset loki --replicas 1
    must "the line arrives after Loki has returned" has_line $id
    on w1 'test ! -e /var/lib/docker' || fail "w1 looks like a host with Docker"
    settled
}

bao() { k -n openbao exec -i "openbao-$1" -- "${@:2}"; } # NUMBER COMMAND...
unseal_one() { jq -j '.unseal_keys_b64[0]' bao.json | bao "$1" bao write sys/unseal key=- && bao "$1" bao status; }
unseal() { for n in 0 1 2; do must "openbao-$n is unsealed" unseal_one $n; done; }
as_root() { jq -r .root_token bao.json | bao 0 sh -ec "read -r BAO_TOKEN; export BAO_TOKEN; $1"; }
read_as() { # SERVICE ACCOUNT: a new pod logs in with its token, and prints the secret
    local script='BAO_TOKEN=$(bao write -field=token auth/kubernetes/login role=shop jwt=@/var/run/secrets/kubernetes.io/serviceaccount/token)'
    k delete pod reader --ignore-not-found >/dev/null
    k apply -f - <<<"{apiVersion: v1, kind: Pod, metadata: {name: reader}, spec: {restartPolicy: Never, serviceAccountName: $1,
        volumes: [{name: ca, configMap: {name: openbao-ca}}], containers: [{name: bao, $restricted,
        image: '$(k -n openbao get pod openbao-0 -o 'jsonpath={.spec.containers[0].image}')', volumeMounts: [{name: ca, mountPath: /ca}],
        env: [{name: BAO_ADDR, value: 'https://openbao.openbao.svc:8200'}, {name: BAO_CACERT, value: /ca/ca.crt}],
        command: [sh, -ec, '$script; export BAO_TOKEN; bao read -field=word kv/shop']}]}}"
    k wait pod/reader --for 'jsonpath={.status.containerStatuses[0].state.terminated}' --timeout 90s
    k logs reader
}
secret_is_read() {
    unseal
    must "a pod reads the secret with its service account" says open-sesame read_as shop
    k delete pod reader
}

initialise() {
    (umask 077 && bao 0 bao operator init -key-shares 1 -key-threshold 1 -format json </dev/null >bao.json)
    unseal
    must "three servers vote" as_root '[ "$(bao operator raft list-peers | grep -c true)" = 3 ]'
    as_root 'bao secrets enable kv; bao write kv/shop word=open-sesame; bao auth enable kubernetes
        bao write auth/kubernetes/config kubernetes_host=https://$KUBERNETES_SERVICE_HOST:443
        echo "path \"kv/shop\" { capabilities = [\"read\"] }" | bao policy write shop -
        bao write auth/kubernetes/role/shop bound_service_account_names=shop bound_service_account_namespaces=default policies=shop'
    k create serviceaccount shop
    k create configmap openbao-ca --from-file ca.crt=/dev/stdin <bao.crt
}

secrets() {
    must "another service account is refused" says "not authorized" read_as default
    secret_is_read
    settled
}

still_serves() {
    secret_is_read
    lines_arrive
    verified
}

upgrade() {
    use "$lab/$to"
    "$provision" apply -y
    [ "$(k get nodes | grep -c " Ready .* v$to")" = 4 ] || fail "$(k get nodes)"
    still_serves
}

reboot() {
    local node
    node=$(k -n loki get pod loki-0 -o 'jsonpath={.spec.nodeName}')
    # A container that reboots only stops.
    { podman --runtime runc wait "provision-$name-$node" && podman --runtime runc start "provision-$name-$node"; } >/dev/null &
    "$provision" node reboot "$node" --yes
    still_serves
}

power() {
    "$provision" cluster stop --confirm $name
    "$provision" cluster start --yes
    still_serves
}

run_steps
