# shellcheck shell=bash disable=SC2154 # delivery.sh sets these variables
# A part of delivery.sh: Kyverno.

offer() { pod trial true "$1" | k -n "${2:-trials}" create --dry-run=server -f -; } # FILTER [NAMESPACE]

is_refused() { # WHAT MESSAGE FILTER
    local answer
    ! answer=$(offer "$3" 2>&1) || fail "$1 is admitted: $answer"
    [[ $answer = *"denied the request"*"$2"* ]] || fail "$1 is refused for another reason: $answer"
    say "$1 is refused"
}

admission() {
    local image='.spec.containers[0].image'
    # Pod Security would refuse a pod before Kyverno sees it.
    k apply -f - <<<'{apiVersion: v1, kind: Namespace, metadata: {name: trials, labels: {pod-security.kubernetes.io/enforce: baseline}}}'
    must "an image that cosign 3 signed is admitted" offer .

    is_refused "an unsigned image" "signed-images" "$image = \"$registry/unsigned:1\""
    is_refused "an image that another key signed" "signed-images" "$image = \"$registry/foreign:1\""
    is_refused "an unsigned init container" "signed-images" \
        ".spec.initContainers = [.spec.containers[0] + {name: \"first\", image: \"$registry/unsigned:1\"}]"
    is_refused "a DaemonSet with an unsigned image" "signed-images" "$image = \"$registry/unsigned:1\" | $as_daemon_set"
    is_refused "an image of another registry" "allowed-images" "$image = \"other.example.internal/shop:1\""

    is_refused "a pod that may run as root" "runAsNonRoot" 'del(.spec.securityContext)'
    is_refused "a pod without a limit" "set requests" 'del(.spec.containers[0].resources.limits)'
    is_refused "a pod without an owner" "set the labels" 'del(.metadata.labels.owner)'
}

signal_kyverno() { # SIGNAL
    local node
    for node in "${nodes[@]}"; do on "$node" "pkill -$1 -x kyverno" || true; done
}

# Kyverno needs the pod network, so the pod network must not need Kyverno.
admission_outage() {
    local tenant platform
    signal_kyverno STOP
    tenant=$(offer . 2>&1) || true
    platform=$(offer . calico-system 2>&1) || true
    signal_kyverno CONT

    [[ $tenant = *"failed calling webhook"* ]] || fail "a tenant's pod does not wait for Kyverno: $tenant"
    [[ $platform = *"pod/trial created"* ]] || fail "a pod of Calico waits for Kyverno: $platform"
    say "while Kyverno hangs, only the platform gets pods"
    must "Kyverno answers again" offer .
    settled
}
