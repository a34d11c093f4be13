#!/bin/sh
# /run/node/active has a file for each service that runs, with the text of the files that the service read at its start.
# A service does not start with the word "broken" in its configuration. A kubelet starts the static pods that do not run.
# The real one also replaces a pod whose manifest has changed, but only after the step has ended.
. /kills/steps.sh
[ "$1" != -q ] || { shift; exec >/dev/null; }
verb=$1
shift
for unit; do :; done
unit=${unit%.service} node=/run/node
start() {
    case $unit in
    kubelet) set -- /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env ;;
    containerd) set -- /etc/containerd/config.toml ;;
    etcd) set -- /var/lib/etcd/member/db ;;
    provision-etcd)
        command ln -sfn private/provision-etcd /var/lib/provision-etcd
        set -- /var/lib/provision-etcd/member/db /etc/systemd/system/provision-etcd.service
        ;;
    esac
    if grep -qs broken "$@"; then command rm -f "$node/active/$unit"; exit 1; fi
    cat "$@" "/usr/local/bin/${unit#provision-}" >"$node/active/$unit"
    read -r up _ </proc/uptime
    echo $((${up%.*} * 1000000 + (1${up#*.} - 98) * 10000)) >/run/private/started
    [ "$unit" = kubelet ] || return 0
    for pod in etcd kube-apiserver kube-controller-manager kube-scheduler; do
        [ -e /etc/kubernetes/manifests/$pod.yaml ] && [ ! -s $node/pods/$pod ] || continue
        set -- /etc/kubernetes/manifests/$pod.yaml
        [ $pod != kube-apiserver ] || set -- "$1" /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key
        cat "$@" >$node/pods/$pod
        echo "$pod.$$" >/run/private/$pod
    done
}
case $verb in
is-active | is-enabled)
    for unit; do [ ! -e "$node/${verb#is-}/${unit%.service}" ] || { echo "${verb#is-}"; exit 0; }; done
    exit 3
    ;;
show)
    [ "$unit" = containerd ] || exit 0
    read -r started </run/private/started
    printf 'LoadState=loaded\nUnitFileState=enabled\nNeedDaemonReload=no\nExecMainStartTimestampMonotonic=%s\n' "$started"
    if [ -e $node/active/containerd ]; then echo ActiveState=active; else echo ActiveState=failed; fi
    ;;
start) [ -e "$node/active/$unit" ] || { step systemctl start "$unit"; start; } ;;
restart) step systemctl restart "$unit"; start ;;
stop) [ ! -e "$node/active/$unit" ] || rm "$node/active/$unit" ;;
enable)
    [ -e "$node/enabled/$unit" ] || { step systemctl enable "$unit"; : >"$node/enabled/$unit"; }
    [ "$1" != --now ] || exec "$0" start "$unit"
    ;;
disable) ! any_exists "$node/enabled/$unit" "$node/active/$unit" || rm -f "$node/enabled/$unit" "$node/active/$unit" ;;
daemon-reload) step systemctl daemon-reload; cat /etc/systemd/system/*.service >$node/units 2>/dev/null || : ;;
esac
