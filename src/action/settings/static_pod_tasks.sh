# Functions for the containers of a component that is a static pod.
ids() { ctr -n k8s.io containers ls -q "labels.\"io.kubernetes.container.name\"==$1,labels.\"io.kubernetes.pod.namespace\"==kube-system"; }
runs() { ctr -n k8s.io tasks ls | grep -q "^$1 .*RUNNING"; }
tasks() { for i in $(ids "$1"); do runs "$i" && echo "$i"; done; }
end() { # COMPONENT SECONDS: ends its containers; what does not end in that time is killed
    for s in TERM KILL; do
        # The container may have exited meanwhile.
        for i in $(tasks "$1"); do ctr -n k8s.io tasks kill -s "SIG$s" "$i" || :; done
        n=0
        while [ -n "$(tasks "$1")" ] && [ $n -lt $((5 * $2)) ]; do
            n=$((n + 1))
            sleep 0.2
        done
    done
    [ -z "$(tasks "$1")" ] || { echo "a container of $1 does not end" >&2; exit 1; }
}
