# Runs one check of a component. Arguments: $1 the namespace of the test pods, $2 the timeout in seconds, $3 the kind of
# the check, then those of its function below. Each line on standard input is an object or a list of objects in JSON.
export KUBECONFIG=/etc/kubernetes/admin.conf
ns=$1 until=$(($(date +%s) + $2)) kind=$3
shift 3
read -r first
read -r second
read -r third
k() { kubectl --request-timeout=30s -n "$ns" "$@"; }
given() { objects=$1; shift; printf '%s\n' "$objects" | k "$@" -f -; }
# Repeats a command until it succeeds, and leaves its output in $said. $1 is the error at the timeout.
await() {
    error=$1
    shift
    until said=$("$@" 2>&1); do
        [ "$(date +%s)" -lt "$until" ] && sleep 1 && continue
        [ "$kind" = answer ] || k get events --field-selector type=Warning --sort-by=.lastTimestamp --no-headers \
            -o 'custom-columns=OBJECT:.involvedObject.name,REASON:.reason,MESSAGE:.message' 2>/dev/null | tail -n 4 >&2
        printf '%s\n' "$said" | tail -n 4 | cut -c 1-900 >&2
        echo "$error" >&2
        exit 1
    done
}
# Prints the JSONPath $2 of the object $1, and fails when it is empty.
field() { value=$(k get "$1" -o "jsonpath={$2}") && [ -n "$value" ] && echo "$value"; }
has() { text=$1; shift; out=$("$@" 2>&1) && case $out in *"$text"*) return ;; esac; printf '%s\n' "$out"; return 1; }
# A definition may be served only after some moments.
create() { await "the API does not accept the objects of the check" given "$1" apply; }
runs() { await "the test pod $1 does not run" has Running field "pod/$1" .status.phase; }
bracketed() { case $1 in *:*) echo "[$1]" ;; *) echo "$1" ;; esac; }
# Objects outside the namespace are not deleted with it.
temporary() { trap 'given "$first" delete --ignore-not-found --wait=false >/dev/null 2>&1' EXIT; create "$first"; }

# Prints the address and the node port of the Service. A node reaches the address without the load balancer.
load_balancer() {
    create "$first"
    runs web
    await "the Service gets no address" field service/web '.status.loadBalancer.ingress[0].ip'
    address=$said
    await "$address does not answer a pod" has web k exec web -- busybox timeout 5 busybox wget -qO- "http://$(bracketed "$address")/hostname"
    echo "$address $(field service/web '.spec.ports[0].nodePort')"
}

# $1 and $2 are the namespace and the Service of the controller, $3 the host name, $4 the certificate in base64.
# kubectl is the only client for TLS that every node has. It sends the address as the host, so the rule has none.
ingress() {
    create "$first"
    runs web
    await "the controller has no Service $2" kubectl --request-timeout=30s -n "$1" get service "$2" -o 'jsonpath={.spec.clusterIP}'
    server=https://$(bracketed "$said") name=$3 certificate=$4
    await "the controller does not serve the page with the certificate of the Ingress" has web page
}
page() {
    printf '{"apiVersion": "v1", "kind": "Config", "current-context": "c", "users": [{"name": "u", "user": {"token": "none"}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}], "clusters": [{"name": "c",
        "cluster": {"server": "%s", "tls-server-name": "%s", "certificate-authority-data": "%s"}}]}' "$server" "$name" "$certificate" |
        NO_PROXY='*' kubectl --kubeconfig /dev/stdin --request-timeout=5s get --raw "/$name/hostname"
}

# The objects are the claim with the first pod, and the second pod. With $1 = true, the third is for another node than @node@.
volume() {
    create "$first"
    runs writer
    # The reclaim policy of the class may be Retain.
    await "the claim has no volume" field persistentvolumeclaim/data .spec.volumeName
    k patch persistentvolume "$said" -p '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}' >/dev/null || exit 1
    word=word-$until
    await "the test pod cannot write to the volume" k exec writer -- /bin/sh -c "echo $word >/data/word && busybox sync"
    node=$(field pod/writer .spec.nodeName) || exit 1
    k delete pod writer --timeout=60s >/dev/null || exit 1
    nodes=$(k get nodes -o 'jsonpath={range .items[*]}{.metadata.name} {.spec.taints[*].effect}{"\n"}{end}') || exit 1
    if [ "$1" = true ] && [ "$(printf '%s\n' "$nodes" | grep -cvw -e NoSchedule -e NoExecute)" -gt 1 ]; then
        second=${third%%@node@*}$node${third#*@node@}
    elif [ "$1" = true ]; then
        echo same-node
    fi
    create "$second"
    runs reader
    await "the second pod does not find the file" has "$word" k exec reader -- busybox cat /data/word
}

# $1 is the path, $2 a text of the answer.
answer() { await "the answer lacks $2" has "$2" k get --raw "$1"; }

# The objects are the policy, a pod that breaks it, and one that does not. $1 is a text of the refusal.
refused() {
    temporary
    await "the API does not refuse the pod with \"$1\"" is_refused "$1"
    await "the API also refuses a pod that does not break the policy" given "$third" create --dry-run=server
}
is_refused() {
    out=$(given "$second" create --dry-run=server 2>&1) || case $out in *"$1"*) return 0 ;; esac
    printf '%s\n' "$out"
    return 1
}

# $1 is the resource, $2 the name or nothing for all objects, $3 a JSONPath, $4 its values, separated by `|`.
reconciled() {
    temporary
    await "$1${2:+/$2} does not become ready" is_ready "$@"
}
is_ready() {
    out=$(k get "$1" ${2:+"--field-selector=metadata.name=$2"} -o "jsonpath={range .items[*]}={$3}{\"\\n\"}{end}") || return
    for value in ${out:-none}; do
        case "|$4|" in *"|${value#=}|"*) ;; *) k get "$1" ${2:+"$2"} -o 'jsonpath={..status}'; return 1 ;; esac
    done
}

case $kind in
    load_balancer) load_balancer ;;
    ingress) ingress "$@" ;;
    volume) volume "$@" ;;
    answer) answer "$@" ;;
    refused) refused "$@" ;;
    reconciled) reconciled "$@" ;;
    *) exit 64 ;;
esac
