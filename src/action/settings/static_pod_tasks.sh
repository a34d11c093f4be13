# Functions for the containers of a component that is a static pod.
ids() { ctr -n k8s.io containers ls -q "labels.\"io.kubernetes.container.name\"==$1,labels.\"io.kubernetes.pod.namespace\"==kube-system"; }
runs() { ctr -n k8s.io tasks ls | grep -q "^$1 .*RUNNING"; }
running() { # ID...: prints those that run
    [ $# = 0 ] || ctr -n k8s.io tasks ls | while read -r i state; do
        case $state in *RUNNING*) case " $* " in *" $i "*) echo "$i" ;; esac ;; esac
    done
}
# shellcheck disable=SC2046 # A list of ids.
tasks() { running $(ids "$1"); }
end() { # COMPONENT SECONDS: ends its containers; what does not end in that time is killed
    for s in TERM KILL; do
        ending=$(tasks "$1")
        [ -n "$ending" ] || return 0
        # The container may have exited meanwhile.
        for i in $ending; do ctr -n k8s.io tasks kill -s "SIG$s" "$i" || :; done
        n=0
        # shellcheck disable=SC2086 # A list of ids.
        while [ -n "$(running $ending)" ] && [ $n -lt $((5 * $2)) ]; do
            n=$((n + 1))
            sleep 0.2
        done
    done
    [ -z "$(tasks "$1")" ] || { echo "a container of $1 does not end" >&2; exit 1; }
}
