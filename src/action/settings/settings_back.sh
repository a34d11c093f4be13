# Restores the manifests and the certificate of a control plane from $1.
export PATH=$PATH:/usr/local/bin
pki=/etc/kubernetes/pki manifests=/etc/kubernetes/manifests
umask 077
# While no API server answers, a kubelet that runs does not start a static pod again that it has ended before. One that
# has just started does.
trap 'systemctl start kubelet' EXIT
trap 'exit 1' HUP INT TERM
systemctl stop kubelet || exit 1
for f in apiserver.key apiserver.crt; do
    if [ -e "$1/$f" ]; then put "$1/$f" "$pki/$f" || exit 1; fi
done
# The directory may have the config.yaml of the kubelet too.
for f in "$1/etcd.yaml" "$1"/kube-*.yaml; do
    [ -e "$f" ] || continue
    name=${f##*/}
    put "$f" "$manifests/$name" && end "${name%.yaml}" 30 || exit 1
done
