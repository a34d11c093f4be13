# shellcheck shell=bash disable=SC2154 # services.sh sets these variables
# A part of services.sh: VictoriaMetrics, with the alert rules of provision.

monitoring() { # SERVICE:PORT PATH FILTER: whether the answer fulfils this filter of jq
    local answer
    answer=$(k get --raw "/api/v1/namespaces/monitoring/services/$1/proxy$2") || return
    jq -e "$3" <<<"$answer" || { head -c 2000 <<<"$answer"; return 1; }
}
stack=victoria-metrics-victoria-metrics-k8s-stack
samples() { monitoring "vmsingle-$stack:8428" "/api/v1/query?step=1m&query=$(jq -rn --arg q "$1" '$q | @uri')" ".data.result | $2"; } # QUERY FILTER
etcd_alerts() { monitoring vmalertmanager-victoria-metrics:9093 '/api/v2/alerts?filter=alertname%3D~ProvisionEtcd.%2A' "map(.labels.alertname) == $1"; }

targets_are_up() {
    local job planes
    planes=$(grep -c '^role = "control-plane"' inventory.toml)
    for job in "apiserver:$planes" kubelet:$((planes + 3)) node-exporter:$((planes + 3)) kube-state-metrics:1; do
        must "${job#*:} targets of ${job%:*} are up" samples "count by (instance) (up{job=\"${job%:*}\"} == 1)" "length == ${job#*:}"
    done
    must "the metrics that cert-manager declares are read" samples 'certmanager_clock_time_seconds_gauge' 'length > 0'
    must "no target is down" samples 'up == 0' 'length == 0'
    must "each control plane reports the members of etcd" samples "provision_etcd_voters_answering == $planes" "length == $planes"
}

metrics() {
    targets_are_up
    must "the rules of provision are evaluated without an error" monitoring "vmalert-$stack:8080" /api/v1/rules \
        '[.data.groups[].rules[] | select(.name | test("^(Provision|ApiServerError|slo:)"))] | length > 0 and all(.health == "ok")'
    must "the objectives of the API servers have values" samples 'slo:apiserver_requests:rate5m > 0' 'length == 2'
    settled
}

# The control planes write their metrics every five minutes, and the rule waits for 15.
alert() {
    must "Alertmanager has no alert about etcd" etcd_alerts '[]'
    on cp3 'mv /etc/kubernetes/manifests/etcd.yaml /root/'
    PROVISION_LAB_WAIT=1500 must "Alertmanager has the alert for the stopped member" etcd_alerts '["ProvisionEtcdOneFailureLeft"]'
    on cp3 'mv /root/etcd.yaml /etc/kubernetes/manifests/'
    must "the alert has ended" etcd_alerts '[]'
    settled
}
