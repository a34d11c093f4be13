# Runs `kubeadm upgrade` and records its success, which nothing else shows on a worker.
# $1 "apply" or "node", $2 the version, $3 the name of the node if it is a control plane, $4 the preflight errors to ignore,
# $5 "no" to keep the certificates, $6 the directory of the patches, $7 the phases of addons to skip, with commas, $8 the
# phases: "all", only "preflight", or the "rest".
mode=$1 version=$2 plane=$3 ignore=$4 renewal=$5 patches=$6 skipped=$7 phases=$8
minor=${version#v1.}
minor=${minor%%.*}
export KUBECONFIG=/etc/kubernetes/admin.conf
if ! command -v crictl >/dev/null; then
    # kubeadm before 1.31 checks images with crictl. When the bundle has none, a replacement queries containerd and
    # pulls nothing.
    # Not in /run, which is often mounted noexec.
    d=/var/lib/provision/bin
    mkdir -p "$d" || exit 1
    cat >"$d/crictl" <<'SCRIPT'
#!/bin/sh
for last; do :; done
case " $* " in
*" inspecti "*) ctr -n k8s.io images ls -q "name==$last" | grep -qx "$last" ;;
*) echo "only images that are there already are used here: $*" >&2; exit 1 ;;
esac
SCRIPT
    chmod 755 "$d/crictl" || exit 1
    PATH=$PATH:$d
fi
set --
[ -z "$ignore" ] || set -- "--ignore-preflight-errors=$ignore"
case $phases$mode in
preflightapply) kubeadm upgrade apply phase preflight "$version" --yes "$@"; exit ;;
preflightnode) kubeadm upgrade node phase preflight "$@"; exit ;;
rest*) skipped=preflight${skipped:+,$skipped} ;;
esac
# kubeadm replaces the pods of CoreDNS and of kube-proxy at the same time. A node whose kube-proxy is restarting then sends
# queries to pods that have ended. So kube-proxy follows CoreDNS where kubeadm has phases for them, which is since 1.32.
dns_pods() { kube -n kube-system get pods -l k8s-app=kube-dns -o name; }
dns_has_settled() {
    kubectl -n kube-system rollout status deployment/coredns --timeout=60s
    rolled=$?
    [ -n "$old_dns" ] || return
    # shellcheck disable=SC2086 # each name is an argument
    [ "$(dns_pods)" = "$old_dns" ] || kubectl -n kube-system wait --for=delete --timeout=15s $old_dns || return
    return "$rolled"
}
proxy_follows=
if [ -n "$plane" ] && [ "$minor" -ge 32 ] && [ "${skipped#*addon/}" = "$skipped" ]; then
    proxy_follows=yes skipped=${skipped:+$skipped,}addon/kube-proxy old_dns=$(dns_pods)
fi
[ -z "$skipped" ] || set -- "$@" "--skip-phases=$skipped"
[ "$renewal" != no ] || set -- "$@" --certificate-renewal=false
[ -z "$patches" ] || set -- "$@" "--patches=$patches"
# The kubelet of a control plane reaches only its own API server, which has no etcd for up to a minute while kubeadm
# replaces that. The node would become NotReady, and the Services would drop its pods. The endpoint reaches another server.
renew_lease() {
    while sleep 10 && kill -0 $$; do
        systemctl -q is-active kubelet.service || continue
        kubectl --request-timeout=5s -n kube-node-lease patch lease "$plane" --type=merge \
            -p "{\"spec\":{\"renewTime\":\"$(date -u +%Y-%m-%dT%H:%M:%S).000000Z\"}}"
    done
}
if [ -n "$plane" ] && [ "$phases" = all ]; then renew_lease </dev/null >/dev/null 2>&1 & fi
case $mode in
apply) kubeadm upgrade apply "$version" --yes "$@" ;;
node) kubeadm upgrade node "$@" ;;
esac || exit
if [ -n "$proxy_follows" ]; then
    # A pod on a node that is down never ends, so the limits of these waits stop nothing.
    dns_has_settled >/dev/null 2>&1 || echo "[provision] CoreDNS has not settled"
    kubeadm upgrade node phase addon kube-proxy || exit
fi
# A worker that missed upgrades has arguments that only the kubeadm of those versions removes.
flags=/var/lib/kubelet/kubeadm-flags.env
for gone in 24:network-plugin 24:cni-bin-dir 27:container-runtime 35:pod-infra-container-image; do
    [ "$minor" -ge "${gone%:*}" ] && grep -qs -e "--${gone#*:}=" "$flags" || continue
    text=$(sed "s/ *--${gone#*:}=[^ \"]*//" "$flags") && printf '%s\n' "$text" | put /dev/stdin "$flags" 644 || exit 1
done
# kubeadm leaves a copy of etcd's data, with all Secrets, in each upgrade. The names end with the time, and the newest stays.
set -- /etc/kubernetes/tmp/kubeadm-backup-etcd-*
while [ $# -gt 1 ]; do remove_tree "$1" && shift || exit 1; done
# The rollback files of an interrupted change of settings belong to the previous version.
remove_tree /var/lib/provision/settings/before
m=/var/lib/provision/upgrade/kubeadm
mkdir -p "${m%/*}" && echo "$version" | put /dev/stdin "$m" 644
