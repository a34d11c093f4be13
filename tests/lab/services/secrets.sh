# shellcheck shell=bash disable=SC2154 # services.sh sets these variables
# A part of services.sh and shared.sh: OpenBao and cert-manager.

create_bao_certificate() {
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=openbao -keyout bao.key -out bao.crt 2>/dev/null \
        -addext 'subjectAltName=DNS:openbao.openbao.svc,DNS:*.openbao-internal,DNS:*.openbao-internal.openbao.svc,IP:127.0.0.1'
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

# Like a holder of the key, who needs a while.
unseal_late() {
    local pod
    while sleep 5; do
        for pod in $(k -n openbao get pods -l openbao-sealed=true -o name); do
            sleep 40
            unseal_one "${pod##*-}" || true
        done
    done >/dev/null 2>&1
}
waits_for_unseal() { # COMMAND...
    unseal_late &
    servers+=($!)
    "$@"
    kill "${servers[-1]}"
    unset 'servers[-1]'
    for n in 0 1 2; do bao $n bao status </dev/null >/dev/null || fail "the command has ended while openbao-$n is sealed"; done
}

is_signed_by_site() { k get secret web-tls -o 'jsonpath={.data.tls\.crt}' | base64 -d | openssl verify -CAfile ca.crt -verify_hostname web.example.internal; }
certificate_is_issued() {
    k apply -f - <<<"{apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {name: web},
        spec: {secretName: web-tls, dnsNames: [web.example.internal], issuerRef: {kind: ClusterIssuer, name: site}}}"
    must "the site's CA has signed a certificate" is_signed_by_site
    k delete certificate/web secret/web-tls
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
    certificate_is_issued
    settled
}
