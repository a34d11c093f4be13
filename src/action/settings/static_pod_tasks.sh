# Functions for the containers of a component that is a static pod. Each fails when containerd does not answer.
ids() { ctr -n k8s.io containers ls -q "labels.\"io.kubernetes.container.name\"==$1,labels.\"io.kubernetes.pod.namespace\"==kube-system"; }
running() { # ID...: prints those that run
    [ $# != 0 ] || return 0
    _tasks=$(ctr -n k8s.io tasks ls) || return
    echo "$_tasks" | while read -r i state; do
        case $state in *RUNNING*) case " $* " in *" $i "*) echo "$i" ;; esac ;; esac
    done
}
runs() { [ -n "$(running "$1")" ]; }
# shellcheck disable=SC2086 # A list of ids.
tasks() { _ids=$(ids "$1") && running $_ids; }
end() { # COMPONENT SECONDS: ends its containers; what does not end in that time is killed
    for s in TERM KILL ''; do
        ending=$(tasks "$1") || { echo "containerd does not say whether a container of $1 runs" >&2; exit 1; }
        [ -n "$ending" ] || return 0
        [ -n "$s" ] || { echo "a container of $1 does not end" >&2; exit 1; }
        # The container may have exited meanwhile.
        for i in $ending; do ctr -n k8s.io tasks kill -s "SIG$s" "$i" || :; done
        n=0
        # shellcheck disable=SC2086 # A list of ids.
        while { ! _left=$(running $ending) || [ -n "$_left" ]; } && [ $n -lt $((5 * $2)) ]; do
            n=$((n + 1))
            sleep 0.2
        done
    done
}
# COMPONENT...: prints them, and first the controllers of this host if their API server or its etcd is among them.
# LOCAL_CONTROLLERS in src/core/kubernetes/component.rs has the reason.
with_controllers() {
    case " $* " in *" etcd "* | *" kube-apiserver "*)
        for _c in kube-controller-manager kube-scheduler; do
            case " $* " in *" $_c "*) ;; *) printf '%s ' "$_c" ;; esac
        done ;;
    esac
    echo "$*"
}
