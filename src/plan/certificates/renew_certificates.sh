# Renews the certificates of this control plane, and restarts the components that read them only at their start.
# The API server and etcd read new certificates themselves.
export PATH=$PATH:/usr/local/bin
delay=$1
shift
sleep "$delay"
is_busy() {
    for f in /etc/kubernetes/pki/rotation-* /etc/provision/restoring /etc/provision/renewing; do [ ! -e "$f" ] || return 0; done
    [ "$(sed -n 3p /var/lib/provision-lease/lease 2>/dev/null || echo 0)" -gt "$(date +%s)" ]
}
n=0
while is_busy; do
    [ $((n += 1)) -le 288 ] || { echo "provision has changed the cluster for a day; nothing was renewed" >&2; exit 1; }
    sleep 300
done
kubeadm certs renew all || exit 1
# The certificate with which the API server reaches itself is only in its memory, and is valid for a year.
age=$(ps -o etimes= -C kube-apiserver | head -n 1)
[ "${age:-0}" -lt $((180 * 86400)) ] || set -- kube-apiserver "$@"
for component; do restart "$component" || exit 1; done
