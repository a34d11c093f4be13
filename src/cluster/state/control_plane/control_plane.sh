# Prints the health of the control plane at the address $1: component=ok or component=ERROR. The controller manager and
# the scheduler listen on loopback only, and report their health without authentication.
case $1 in *:*) a="[$1]" ;; *) a=$1 ;; esac
ask() {
    if out=$("$@" 2>&1); then echo ok; else printf '%s\n' "$out" | head -n 1; fi
}
echo "kube-apiserver=$(ask api_get /etc/kubernetes/admin.conf 8 /readyz "https://$a:6443")"
# openssl starts in a tenth of the time of kubectl, which runs only to report a fault, and on a host without openssl.
is_healthy() { # PORT
    answer=$(printf 'GET /healthz HTTP/1.0\r\n\r\n' | timeout 3 openssl s_client -quiet -no-CAfile -connect "127.0.0.1:$1" 2>/dev/null)
    case $answer in 'HTTP/1.'?' 200 '*ok) ;; *) return 1 ;; esac
}
# kubectl prompts for a user name without credentials, so it gets admin.conf. These components have self-signed
# certificates, and only this host can answer on loopback.
for c in kube-controller-manager:10257 kube-scheduler:10259; do
    if is_healthy "${c#*:}"; then echo "${c%:*}=ok"; continue; fi
    echo "${c%:*}=$(sed '/certificate-authority-data/d' /etc/kubernetes/admin.conf | ask kubectl --kubeconfig /dev/stdin --request-timeout=8s --server "https://127.0.0.1:${c#*:}" --insecure-skip-tls-verify get --raw /healthz)"
done
