# Restarts the kubelet of the node $1, which has lost its client certificate, with the bootstrap token on standard input.
# The kubelet creates a key and requests a certificate, as in a join.
node=$1 bootstrap=/etc/kubernetes/bootstrap-kubelet.conf certificate=/var/lib/kubelet/pki/kubelet-client-current.pem
umask 077
read -r token || exit 1
server=$(sed -n 's/^ *server: *//p' /etc/kubernetes/kubelet.conf | head -n 1)
[ -n "$server" ] || { echo '/etc/kubernetes/kubelet.conf names no server' >&2; exit 1; }
ca=$(base64 -w0 </etc/kubernetes/pki/ca.crt) || exit 1

trap 'rm -f $bootstrap' EXIT
trap 'exit 143' HUP INT TERM
printf '%s\n' 'apiVersion: v1' 'kind: Config' 'current-context: bootstrap' \
    'clusters:' '- name: cluster' '  cluster:' "    server: $server" "    certificate-authority-data: $ca" \
    'contexts: [{name: bootstrap, context: {cluster: cluster, user: bootstrap}}]' \
    "users: [{name: bootstrap, user: {token: \"$token\"}}]" >$bootstrap || exit 1
# The kubelet does not replace an empty file.
[ -s $certificate ] || rm -f $certificate

up && exit 0
journalctl --no-pager -q -n 8 -o cat -u kubelet 2>/dev/null | cut -c1-300 >&2
echo 'the kubelet got no certificate' >&2
exit 1
