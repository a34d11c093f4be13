# shellcheck shell=bash disable=SC2154 # services.sh sets these variables
# A part of services.sh: Fluent Bit and Loki.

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
