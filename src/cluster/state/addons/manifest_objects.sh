# Compares the cluster with the ConfigMap $1, which records the objects of a manifest. Prints `unrecorded`, or "missing KIND
# NAME" and "unready KIND NAME READY WANTED" for each such object, and then `end`.
record=$(kube -n kube-system get configmap "$1" --ignore-not-found -o 'jsonpath={.data.digest}{"\n"}{.data.objects}') || exit 1
[ -n "$record" ] || { printf '%s\n' unrecorded end; exit; }
recorded=$(printf '%s\n' "$record" | awk 'NF == 4')
[ -n "$recorded" ] || { echo end; exit; }
columns=K:.kind,S:.metadata.namespace,N:.metadata.name,R:.status.readyReplicas,W:.spec.replicas
present=$(printf '%s\n' "$recorded" | awk '{
    printf "{\"apiVersion\":\"%s\",\"kind\":\"%s\",\"metadata\":{\"namespace\":\"%s\",\"name\":\"%s\"}}\n", $1, $2, ($3 == "<none>" ? "" : $3), $4 }' |
    kube get -f - --ignore-not-found --no-headers -o "custom-columns=$columns,A:.status.numberReady,D:.status.desiredNumberScheduled" 2>&1) ||
    lacks_only_kinds "$present" || exit 1
printf '%s\n' "$present" -- "$recorded" | awk '
    function name(namespace, own) { return (namespace == "<none>" ? "" : namespace "/") own }
    NF == 7 { exists[$1, $2, $3] = 1 }
    NF == 7 && $1 == "DaemonSet" { $4 = $6; $5 = $7 }
    NF == 7 && $1 ~ /^(Deployment|StatefulSet|DaemonSet)$/ && $4 + 0 < $5 + 0 { print "unready", $1, name($2, $3), $4 + 0, $5 + 0 }
    $0 == "--" { is_record = 1 }
    is_record && NF == 4 && !(($2, $3, $4) in exists) { print "missing", $2, name($3, $4) }
    END { print "end" }'
