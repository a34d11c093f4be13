#!/usr/bin/env bash
# Kyverno with `cel` on a hardened cluster: its policies guard what the ClusterPolicies of delivery.sh guard, read the
# default format of cosign 3, and replace those ClusterPolicies on a running cluster.
# Usage: policies.sh DIR [STEP...]
# DIR, the steps and the variables are as for delivery.sh. DIR has only Kyverno, with the chart that `cel` selects.
set -euo pipefail
name=policies steps=(hosts install publish_images guards migration upgrade reboot)
# shellcheck source=tests/lab/production/common.sh
. "$(dirname "$0")/production/common.sh"
# shellcheck source=tests/lab/production/clients.sh
. "$root/tests/lab/production/clients.sh"
# shellcheck source=tests/lab/delivery/site.sh
. "$root/tests/lab/delivery/site.sh"
# shellcheck source=tests/lab/delivery/admission.sh
. "$root/tests/lab/delivery/admission.sh"

as_cron_job='.spec.restartPolicy = "Never" | {apiVersion: "batch/v1", kind: "CronJob", metadata,
    spec: {schedule: "@daily", jobTemplate: {spec: {template: {metadata, spec}}}}}'

hosts() {
    create_keys
    cat >with.toml <<END
[security]
pod_security = "restricted"
[upgrade]
soak_s = 5
[runtime.registries."192.0.2.1:5443"]
ca_file = "$work/ca.crt"
[platform.policy]
name = "kyverno"
source.path = "$dir/charts/kyverno"
cel = true
baseline = "Enforce"
allowed_images = "192.0.2.1:5443/* | free.example/a?:* | [::1]:5443/*"
signed_images = ["192.0.2.1:5443/*", "[::1]:5443/signed/*"]
signer = $(jq -Rs . site.pub)
registry_ca = $(jq -Rs . ca.crt)
END
    serve_helm

    "$provision" lab down --name $name
    "$provision" lab up --name $name --os site --control-planes 1 --workers 2 --no-apply --also "$to" --with with.toml --images "$dir/images"
    use "$lab"
    find_site
    serve_registry
}

install() {
    "$provision" bundle verify bundle -i inventory.toml --egress
    "$provision" apply -y
    settled
}

guards() {
    local image='.spec.containers[0].image'
    admission

    must "the default format of cosign 3 is admitted" offer "$image = \"$registry/signed-bundle:1\""
    is_refused "that format with another key" "signed-images" "$image = \"$registry/foreign-bundle:1\""
    must "an allowed image outside signed_images is admitted" offer "$image = \"free.example/a1:1\""
    is_refused "a name that differs in a dot" "allowed-images" "$image = \"free-example/a1:1\""
    must "an image of an IPv6 registry is admitted" offer "$image = \"[::1]:5443/free/a:1\""
    is_refused "such an image without its signature" "signed-images" "$image = \"[::1]:5443/signed/a:1\""

    must "a good CronJob is admitted" offer "$as_cron_job"
    is_refused "a CronJob with an unsigned image" "signed-images" "$image = \"$registry/unsigned:1\" | $as_cron_job"
    is_refused "a CronJob without an owner" "set the labels" "del(.metadata.labels.owner) | $as_cron_job"
    is_refused "a container that overrides its pod" "runAsNonRoot" '.spec.containers[0].securityContext.runAsNonRoot = false'

    k apply -f - <<<'{apiVersion: v1, kind: Namespace, metadata: {name: provision-verify}}'
    must "the platform is exempt" offer "$image = \"other.example/a:1\" | del(.metadata.labels)" provision-verify
    k delete namespace provision-verify

    updates
}

debug_with() { k -n trials debug running --profile restricted --image "$1"; }

updates() {
    pod running 'sleep 1d' | k -n trials create -f -
    k -n trials wait pod/running --for condition=Ready --timeout 2m
    must "the pod has the digest" says "$busybox@$(cat digest)" k -n trials get pod running -o 'jsonpath={.spec}'

    must "an unsigned image cannot replace it" says signed-images k -n trials set image pod/running "main=$registry/unsigned:1"
    must "its owner cannot be removed" says "set the labels" k -n trials label pod running owner-
    must "an unsigned ephemeral container is refused" says signed-images debug_with "$registry/unsigned:1"
    must "an ephemeral container of another registry is refused" says allowed-images debug_with other.example/a:1
    must "a signed ephemeral container is admitted" debug_with "$busybox"
    k -n trials delete pod running
}

# The cluster gets ClusterPolicies that admit all pods, and then a pod that breaks all three policies.
migration() {
    local violation="del(.metadata.labels) | .metadata.finalizers = [\"example.com/hold\"] | .spec.nodeSelector.none = \"\" |
        .spec.containers |= [.[0] + {image: \"$registry/unsigned:1\"}, .[0] + {name: \"other\", image: \"other.example/a:1\"}]"
    sed -i -E '/^(cel|baseline) = /d; s/^allowed_images = .*/allowed_images = "*"/
        s/^signed_images = .*/signed_images = ["none.example\/*"]/' inventory.toml
    "$provision" apply -y
    k get clusterpolicy allowed-images baseline signed-images
    pod old true "$violation" | k -n trials create -f -

    use "$lab"
    "$provision" apply -y
    must "the ClusterPolicies are gone" says "No resources found" k get clusterpolicies
    guards

    must "a pod from before the policies can lose its finalizer" k -n trials patch pod old -p '{"metadata": {"finalizers": null}}'
    k -n trials delete pod old
    settled
}

upgrade() {
    use "$lab/$to"
    "$provision" apply -y
    [ "$(k get nodes | grep -c " Ready .* v$to")" = 3 ] || fail "$(k get nodes)"
    guards
    settled
}

reboot() {
    "$provision" node reboot w1 --yes
    guards
    settled
}

if [ "${steps[0]}" != hosts ]; then
    find_site
    serve_registry
fi
run_steps
