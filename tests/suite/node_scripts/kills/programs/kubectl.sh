#!/bin/sh
# A control plane is healthy while its pods run without the word "broken". A node is Ready while its kubelet and its
# containerd run without the word "unready".
ready() {
    set -- /run/node/active/kubelet /run/node/active/containerd
    if [ -e "$1" ] && [ -e "$2" ] && ! grep -q unready "$@"; then echo True; else echo False; fi
}
case $* in
*/readyz)
    for pod in /run/node/pods/*; do [ -s "$pod" ] || exit 1; done
    ! grep -q broken /run/node/pods/*
    ;;
*' get lease '*) echo 2999-01-01T00:00:00Z ;;
*' get --raw /api/v1/pods?'*) echo '{"items":[]}' ;;
*' get --raw /api/v1/nodes/cp1') echo '{"metadata":{"name":"cp1"},"spec":{}}' ;;
*' replace '*) while read -r _; do :; done ;;
*' get --raw /api/v1/nodes'*)
    version=$(/usr/local/bin/kubelet)
    printf '{"items":[{"metadata":{"name":"cp1"},"spec":{},"status":{"conditions":[{"type":"Ready","status":"%s"}],' "$(ready)"
    printf '"nodeInfo":{"kubeletVersion":"%s"}}}]}\n' "${version#* }"
    ;;
esac
