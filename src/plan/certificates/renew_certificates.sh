# Renews the certificates of this control plane, and restarts the components that read them only at their start.
# The API server and etcd read new certificates themselves. With RENEW_BELOW_DAYS, it renews only when one has fewer days left.
export PATH=$PATH:/usr/local/bin
delay=$1
shift
sleep "$delay"
# The rows of certificates come before those of CAs. Each has a time in UTC, the time that is left, and at its end whether
# another CA has signed it. kubeadm rounds down to years, days or hours.
is_due() {
    table=$(command kubeadm certs check-expiration) && [ "${table#*UTC}" != "$table" ] || exit 1
    printf '%s\n' "$table" | awk -v least="$RENEW_BELOW_DAYS" '
        /^CERTIFICATE AUTHORITY/ { exit }
        $6 == "UTC" && $NF == "no" && ($7 ~ /y$/ ? $7 * 365 : $7 ~ /d$/ ? $7 + 0 : 0) < least + 0 { due = 1 }
        END { exit !due }'
}
# The certificate with which the API server reaches itself is only in its memory, and is valid for a year.
has_old_api_server() {
    age=$(ps -o etimes= -C kube-apiserver | head -n 1)
    [ "${age:-0}" -ge $((180 * 86400)) ]
}
is_busy() {
    for f in /etc/kubernetes/pki/rotation-* /etc/provision/restoring /etc/provision/renewing; do [ ! -e "$f" ] || return 0; done
    [ "$(sed -n 3p /var/lib/provision-lease/lease 2>/dev/null || echo 0)" -gt "$(date +%s)" ]
}
renews=yes
[ -z "${RENEW_BELOW_DAYS:-}" ] || is_due || renews=
[ -n "$renews" ] || has_old_api_server || exit 0
n=0
while is_busy; do
    [ $((n += 1)) -le 288 ] || { echo "provision has changed the cluster for a day; nothing was renewed" >&2; exit 1; }
    sleep 300
done
if [ -n "$renews" ]; then kubeadm certs renew all || exit 1; else set --; fi
! has_old_api_server || set -- kube-apiserver "$@"
for component; do restart "$component" || exit 1; done
