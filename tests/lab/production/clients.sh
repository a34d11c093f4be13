# shellcheck shell=bash disable=SC2154 # the scripts set these variables
# The pods of a tenant, and clients of the Service shop/web. `busybox` is their image, and `nodes` lists the nodes.

# Prints a pod that satisfies Pod Security and all policies, after a filter of jq has changed it.
pod() { # NAME SCRIPT [FILTER]
    jq -n --arg name "$1" --arg script "$2" --arg image "$busybox" '{
        apiVersion: "v1",
        kind: "Pod",
        metadata: {name: $name, labels: {app: $name, owner: "shop", team: "shop"}},
        spec: {
            terminationGracePeriodSeconds: 1,
            securityContext: {runAsNonRoot: true, runAsUser: 100, seccompProfile: {type: "RuntimeDefault"}},
            containers: [{
                name: "main",
                image: $image,
                command: ["sh", "-c", $script],
                resources: {requests: {cpu: "10m", memory: "8Mi"}, limits: {memory: "64Mi"}},
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: ["ALL"]}}
            }]
        }
    }'" | ${3:-.}"
}

as_daemon_set='{apiVersion: "apps/v1", kind: "DaemonSet", metadata,
    spec: {selector: {matchLabels: .metadata.labels}, template: {metadata, spec}}}'

# A client on every node requests the application. It needs no DNS, so only the pod network can refuse it.
start_clients() { # NAME [FILTER]
    local script='while sleep 1; do timeout 5 wget -qO /dev/null "http://$WEB_SERVICE_HOST" && echo served || echo refused; done 2>/dev/null'
    pod "$1" "$script" '.spec.tolerations = [{operator: "Exists"}] | '"${2:-.} | $as_daemon_set" | k -n shop apply -f -
    k -n shop rollout status "daemonset/$1" --timeout 5m
}

all_were() { # RESULT CLIENT TIME: the results of that client on every node since that time
    k -n shop logs -l "app=$2" --since-time "$3" --tail -1 --prefix --timestamps >"$2.log"
    say "$(grep -c " $1$" "$2.log") of $(wc -l <"$2.log") requests of a $2 were $1"
    [ "$(cut -d' ' -f1 "$2.log" | sort -u | wc -l)" = ${#nodes[@]} ] || fail "a $2 sent no request"
    ! grep -v " $1$" "$2.log" || fail "not all were $1"
}

policies_hold_during() { # COMMAND...
    local begun
    begun=$(date -u +%FT%TZ)
    "$@"
    all_were refused stranger "$begun"
    all_were served friend "$begun"
}
