# Prints the health of the control plane at the address $1: component=ok or component=ERROR. The controller manager and
# the scheduler listen on loopback only, and report their health without authentication.
export PATH=$PATH:/usr/local/bin
case $1 in *:*) a="[$1]" ;; *) a=$1 ;; esac
ask() {
    if out=$("$@" 2>&1); then echo ok; else printf '%s\n' "$out" | head -n 1; fi
}
echo "kube-apiserver=$(ask kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=8s --server "https://$a:6443" get --raw /readyz)"
# kubectl prompts for a user name without credentials, so it gets admin.conf. These components have self-signed
# certificates, and only this host can answer on loopback.
for c in kube-controller-manager:10257 kube-scheduler:10259; do
    echo "${c%:*}=$(sed '/certificate-authority-data/d' /etc/kubernetes/admin.conf | ask kubectl --kubeconfig /dev/stdin --request-timeout=8s --server "https://127.0.0.1:${c#*:}" --insecure-skip-tls-verify get --raw /healthz)"
done
