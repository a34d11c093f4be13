# Prints the state of a CA rotation on this host: key=value, and "data KUBECONFIG BASE64" for the CAs in each
# kubeconfig.
# $1 the directory of the rotation, $2 the key of the CA.
if [ -d "$1" ]; then echo begun=yes; else echo begun=no; fi
if [ -s "$2" ]; then echo key=yes; else echo key=no; fi
if [ -s "$1/old.crt" ] && [ -s "$1/old.key" ] && [ -s "$1/new.crt" ] && [ -s "$1/new.key" ]; then echo staged=yes; else echo staged=no; fi
for f in reached cluster since; do
    if [ -s "$1/$f" ]; then echo "$f=$(cat "$1/$f")"; fi
done
m=/etc/kubernetes/manifests/kube-controller-manager.yaml
if [ -f "$m" ]; then sed -n 's/^ *- --cluster-signing-cert-file=/signer=/p' "$m"; fi
kubeconfigs certificate-authority-data
