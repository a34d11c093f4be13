# shellcheck shell=bash disable=SC2154 # services.sh sets these variables
# A part of services.sh: KEDA, the Vertical Pod Autoscaler, the descheduler, and the requests between the pods that they scale.

deployment() { # NAME SCRIPT SPEC MOUNT: more keys for its pod and its container
    k apply -f - <<<"{apiVersion: apps/v1, kind: Deployment, metadata: {name: $1}, spec: {selector: {matchLabels: {app: $1}},
        template: {metadata: {labels: {app: $1}}, spec: {terminationGracePeriodSeconds: 0, $3
        containers: [{name: own, image: $busybox, command: [sh, -c, '$2'], ${4:-} $restricted}]}}}}"
}
pods_of() { k get pods -l "app=$1" -o json | jq -e "[.items[] | select(.metadata.deletionTimestamp | not)] | $2"; } # NAME FILTER
runs_on() { pods_of "$1" "map([.spec.nodeName, .status.phase]) == [[\"$2\", \"Running\"]]"; } # NAME NODE

# A server that counts its requests. KEDA reads their rate from VictoriaMetrics.
web() {
    deployment web 'cd /www; echo hello >page; httpd -f -vv -p 8080 2>log &
        while sleep 1; do echo web_requests_total $(grep -c url:/page log) >new; mv new metrics; done' \
        'volumes: [{name: www, emptyDir: {}}], affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
            [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}},' \
        'volumeMounts: [{name: www, mountPath: /www}], ports: [{name: http, containerPort: 8080}],'
    k apply -f - <<END
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
---
{apiVersion: operator.victoriametrics.com/v1beta1, kind: VMPodScrape, metadata: {name: web},
 spec: {selector: {matchLabels: {app: web}}, podMetricsEndpoints: [{port: http, interval: 5s}]}}
---
{apiVersion: keda.sh/v1alpha1, kind: ScaledObject, metadata: {name: web}, spec: {scaleTargetRef: {name: web}, minReplicaCount: 1, maxReplicaCount: 3,
 advanced: {horizontalPodAutoscalerConfig: {behavior: {scaleDown: {stabilizationWindowSeconds: 0}}}},
 triggers: [{type: prometheus, metadata: {serverAddress: 'http://vmsingle-$stack.monitoring.svc:8428', threshold: '0.2',
     query: 'sum(rate(web_requests_total[20s]))', queryParameters: latency_offset=5s}}]}}
END
}

pods_reach_each_other() {
    local pod address pods addresses
    pods=$(k get pods -l app=web -o name) && addresses=$(k get pods -l app=web -o 'jsonpath={.items[*].status.podIP}') || return
    [ "$(wc -w <<<"$addresses")" = 3 ] || return
    for pod in $pods; do
        for address in $addresses; do says hello k exec "$pod" -- timeout 3 wget -qO- "http://$address:8080/page" || return; done
    done
}

load_scales() {
    must "without a load, one pod runs" pods_of web 'map(.status.phase) == ["Running"]'
    deployment load 'while sleep 0.5; do timeout 3 wget -qO /dev/null http://web:8080/page; done' ''
    must "the load scales the Deployment to three pods" pods_of web 'map(.status.phase) == ["Running", "Running", "Running"]'
    must "its pods on the three workers reach each other" pods_reach_each_other
    k delete deployment load
}

recommendation_appears() {
    k apply -f - <<<"{apiVersion: autoscaling.k8s.io/v1, kind: VerticalPodAutoscaler, metadata: {name: web},
        spec: {targetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, updatePolicy: {updateMode: Initial}}}"
    must "a recommendation appears" k wait vpa/web --for condition=RecommendationProvided --timeout 10s
    k delete pods -l app=web
    must "a new pod gets the recommended requests" pods_of web 'length > 0 and all(.spec.containers[0].resources.requests.memory)'
    k delete vpa web
    k delete pods -l app=web
}

# Both pods ask for the node with a label, which then moves.
pod_is_moved() {
    local wish='affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution:
        {nodeSelectorTerms: [{matchExpressions: [{key: wanted, operator: Exists}]}]}}},'
    k label node w1 wanted=
    deployment movable 'sleep 3600' "$wish"
    deployment with-data 'sleep 3600' "$wish volumes: [{name: data, emptyDir: {}}],"
    must "a pod runs on w1" runs_on movable w1
    must "a pod with local data runs on w1" runs_on with-data w1
    k label node w1 wanted- && k label node w2 wanted=
    k -n descheduler create job now --from cronjob/descheduler
    must "the descheduler has run" k -n descheduler wait job/now --for condition=Complete --timeout 10s
    must "the pod has moved to w2" runs_on movable w2
    runs_on with-data w1 || fail "the pod with local data was evicted"
    k -n descheduler delete job now && k delete deployments movable with-data && k label node w2 wanted-
}

scaling() {
    web
    load_scales
    recommendation_appears
    pod_is_moved
    settled
}
