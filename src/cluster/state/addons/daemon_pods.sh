# daemon_pods NAMESPACE NAME SKIPPED: prints "STATE POD NODE" for each pod of a DaemonSet, then "end". STATE is "absent" on
# a node that is not Ready or one of SKIPPED, else "old", "ending", "starting" or "ready".
export KUBECONFIG=/etc/kubernetes/admin.conf
daemon_pods() {
    own=$(kube -n "$1" get daemonset "$2" --ignore-not-found -o 'jsonpath={.spec.updateStrategy.type} {.metadata.annotations.deprecated\.daemonset\.template\.generation}') || return 1
    case $own in '') echo end; return ;; RollingUpdate*) ;; *) echo "the pods of $2 are only replaced manually" >&2; return 1 ;; esac
    nodes=$(kube -n "$1" get nodes -o 'jsonpath={range .items[*]}node|{.metadata.name}|{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}') || return 1
    pods=$(kube -n "$1" get pods -o 'jsonpath={range .items[*]}{.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}|{.metadata.name}|{.spec.nodeName}|{.metadata.labels.pod-template-generation}|{.metadata.deletionTimestamp}|{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}') || return 1
    printf '%s\n' "$nodes" "$pods" | awk -F '|' -v owner="DaemonSet/$2" -v generation="${own#* }" -v skipped=" $3 " '
        $1 == "node" { absent[$2] = $3 != "True" || index(skipped, " " $2 " ") }
        $1 == owner { print (absent[$3] ? "absent" : $5 != "" ? "ending" : $4 != generation ? "old" : $6 != "True" ? "starting" : "ready"), $2, $3 }
        END { print "end" }'
}
