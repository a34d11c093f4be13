# running GROUP [NAMESPACE...]: prints the ids of the running containers of a group (see `Pods` in power.rs).
# The group `control-plane` has the static pods of kubeadm and of the endpoint.
of_pods='labels."io.cri-containerd.kind"==container' namespace='labels."io.kubernetes.pod.namespace"'
listed() { timeout 20 ctr -n k8s.io containers ls -q "$@"; }
named() {
    for name; do
        listed "$of_pods,$namespace==kube-system,labels.\"io.kubernetes.container.name\"==$name" || return 1
    done
}
running() (
    group=$1 filter=$of_pods later=''
    shift
    case $group in
    controllers) all=$(named kube-controller-manager kube-scheduler) ;;
    control-plane) all=$(named etcd kube-apiserver kube-controller-manager kube-scheduler haproxy keepalived kube-vip) ;;
    workloads) for name; do filter="$filter,$namespace!=\"$name\""; done && all=$(listed "$filter") ;;
    system) all=$(listed "$filter") && later=$(named etcd kube-apiserver haproxy keepalived kube-vip) ;;
    api) all=$(listed "$filter") && later=$(named etcd) ;;
    etcd) all=$(listed "$filter") ;;
    *) false ;;
    esac || exit 1
    tasks=$(timeout 20 ctr -n k8s.io tasks ls) || exit 1
    for id in $(printf '%s\n' "$tasks" | awk '$3 == "RUNNING" || $3 == "PAUSED" { print $1 }'); do
        case $later in *"$id"*) continue ;; esac
        case $all in *"$id"*) echo "$id" ;; esac
    done
)
