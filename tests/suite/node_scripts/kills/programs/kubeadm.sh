#!/bin/sh
# A line of the configuration has a component and its argument. /data/cluster is the kubelets' configuration in the API.
. /kills/steps.sh
step kubeadm "$@"
for config; do :; done
manifest() {
    while read -r name argument; do
        [ "$name" != "$1" ] ||
            printf 'spec:\n  containers:\n  - command:\n    - %s\n    image: %s\n' "$argument" "$1" >"/etc/kubernetes/manifests/$1.yaml"
    done <"$config"
}
case $* in
'init phase certs apiserver '*)
    dir=$(sed -n 's/^certificatesDir: //p' "$config")
    for part in crt key; do sed "/^certificatesDir/d; s/^/$part /" "$config" >"$dir/apiserver.$part"; done
    ;;
'init phase etcd local '*) manifest etcd ;;
'init phase control-plane '*) manifest "kube-$4" ;;
'upgrade node phase kubelet-config') cat /data/cluster >/var/lib/kubelet/config.yaml ;;
*) exit 1 ;;
esac
