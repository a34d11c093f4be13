# Prints the releases of the namespace $1, their workloads, the pods that do not run, the nodes on which a pod of a
# DaemonSet is not ready, and `end`. Then follow four arguments
# for each state that must hold: the resource, the name or nothing for all objects, a JSONPath, and its
# values, separated by `|`.
ns=$1
shift
get() { kube -n "$ns" get "$@"; }
# A table has only the metadata of the Secrets, which are large and contain the values.
said=$(get secrets -l owner=helm -L name,version,status --no-headers --ignore-not-found) || exit 1
printf '%s\n' "$said" | while read -r _ _ _ _ record; do [ -z "$record" ] || echo "release $record"; done
# The message of a container that ran may be its log, so only that of the runtime is printed.
# shellcheck disable=SC2016 # These are variables of the template.
container='{{if not (or .ready .state.running)}}fault {{$name}}
    {{- with .state.waiting}} {{.reason}}
        {{- if ne (print .reason) "CrashLoopBackOff"}}{{with .message}} {{printf "%.300q" .}}{{end}}{{end}}{{end}}
    {{- with or .state.terminated .lastState.terminated}} {{.reason}}
        {{- if eq (print .reason) "StartError"}}{{with .message}} {{printf "%.300q" .}}{{end}}{{end}}{{end}}{{"\n"}}{{end}}'
# shellcheck disable=SC2016
get deployments,daemonsets,statefulsets,pods -o go-template='{{range .items}}{{$name := .metadata.name}}
    {{- range .status.conditions}}{{$is := print .type "=" .status}}
        {{- if or (eq $is "PodScheduled=False") (eq $is "ReplicaFailure=True")}}fault {{$name}} {{.reason}}
            {{- with .message}} {{printf "%.300q" .}}{{end}}{{"\n"}}{{end}}{{end}}
    {{- $phase := print .status.phase}}{{if or (eq $phase "Pending") (eq $phase "Running")}}
        {{- range .status.initContainerStatuses}}'"$container"'{{end}}
        {{- range .status.containerStatuses}}'"$container"'{{end}}{{end}}
    {{- if eq .kind "Pod"}}{{$node := or .spec.nodeName "-"}}{{$ready := false}}
        {{- range .status.conditions}}{{if eq (print .type "=" .status) "Ready=True"}}{{$ready = true}}{{end}}{{end}}
        {{- range .metadata.ownerReferences}}{{if and (eq .kind "DaemonSet") (not $ready)}}
            {{- print "waits " .name " " $node "\n"}}{{end}}{{end}}{{end}}
    {{- $object := .}}{{if ne .kind "Pod"}}{{with .metadata.annotations}}{{with index . "meta.helm.sh/release-name"}}
        {{- print "workload " . " " $object.kind " " $name " "}}
        {{- if eq $object.kind "DaemonSet"}}{{or $object.status.numberReady 0}} {{or $object.status.desiredNumberScheduled 0}}
        {{- else}}{{or $object.status.readyReplicas 0}} {{or $object.spec.replicas 0}}{{end}}{{"\n"}}{{end}}{{end}}{{end}}
    {{- end}}' || exit 1
while [ $# -ge 4 ]; do
    if said=$(get "$1" ${2:+"--field-selector=metadata.name=$2"} -o "jsonpath={range .items[*]}{.metadata.name} {$3}{\"\\n\"}{end}" 2>&1); then
        # kubectl prints warnings of the API too.
        said=$(printf '%s\n' "$said" | grep -v '^Warning: ')
        [ -n "$said" ] || echo "unready $1${2:+/$2} does not exist"
        printf '%s\n' "$said" | while read -r name value; do
            case "|$4|" in *"|$value|"*) ;; *) [ -z "$name" ] || echo "unready $1/$name is not ready: ${value:-no status}" ;; esac
        done
    else
        echo "unready failed to read $1: $(printf '%s\n' "$said" | tail -n 1)"
    fi
    shift 4
done
echo end
