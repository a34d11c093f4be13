# shellcheck shell=bash disable=SC2154 # shared.sh sets these variables
# A part of shared.sh: Istio. A friend is a client in the mesh, and a stranger is one outside it, which sends plain text.

start_web() {
    # httpd ignores SIGTERM, so it serves until every node has removed it from the Service.
    pod web 'echo page >/dev/shm/index.html && exec httpd -f -p 8080 -h /dev/shm' '
        .spec.terminationGracePeriodSeconds = 15 |
        .spec.containers[0].readinessProbe = {httpGet: {port: 8080}, periodSeconds: 3, timeoutSeconds: 3} |
        '"$as_daemon_set"' | .kind = "Deployment" | .spec.replicas = 2' | k -n shop apply -f -
    k -n shop expose deployment web --port 80 --target-port 8080
    k -n shop create poddisruptionbudget web --selector app=web --min-available 1
    k -n shop rollout status deployment/web --timeout 5m
}

last_were() { # RESULT CLIENT: the last two results of that client on every node
    [ "$(k -n shop logs -l "app=$2" --tail 2 | grep -cx "$1")" = $((2 * ${#nodes[@]})) ]
}

tunnel_logged() { # PATTERN
    k -n istio-system logs -l app=ztunnel --since 30s --tail -1 | grep -c "$1"
}

mesh_holds() {
    must "friends are served" last_were served friend
    must "strangers are refused" last_were refused stranger
    policies_hold_during sleep 10

    must "both ends have shown a certificate" tunnel_logged 'src.workload="friend-.*src.identity="spiffe://.*dst.identity="spiffe://.*"inbound"'
    must "the policy is what refuses plain text" tunnel_logged 'src.workload="stranger-.*policy rejection'
}

mesh() {
    k create namespace shop
    k label namespace shop istio.io/dataplane-mode=ambient
    start_web
    start_clients friend
    start_clients stranger '.metadata.labels["istio.io/dataplane-mode"] = "none"'
    must "strangers are served without a policy" last_were served stranger

    k -n shop apply -f - <<<'{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default}, spec: {mtls: {mode: STRICT}}}'
    mesh_holds
}
