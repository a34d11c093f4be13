#!/bin/bash
# Replaces the certificates of Kubernetes below the root $1 by expired ones with the same keys. $2 is the directory of the CAs.
set -euo pipefail
root=$1 pki=$2 work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\ncopy_extensions=copy\npolicy=p\n[p]\nO=optional\nCN=supplied\n' >config
at() { date -u -d "$1" +%y%m%d%H%M%SZ; }
# expired CERTIFICATE KEY CA: prints the expired certificate.
expired() {
    : >index
    openssl x509 -x509toreq -in "$1" -signkey "$2" -copy_extensions copy -out request >&2
    openssl ca -batch -notext -config config -cert "$pki/$3.crt" -keyfile "$pki/$3.key" -in request -out new \
        -startdate "$(at '1 day ago')" -enddate "$(at '5 seconds ago')" >&2
    cat new
}
shopt -s nullglob
for file in "$root"/etc/kubernetes/pki/{,etcd/}*.crt; do
    case ${file#"$root"/etc/kubernetes/pki/} in *ca.crt) continue ;; *etcd*) ca=etcd/ca ;; front*) ca=front-proxy-ca ;; *) ca=ca ;; esac
    expired "$file" "${file%.crt}.key" $ca >text && cat text >"$file"
done
for file in "$root"/etc/kubernetes/*.conf; do
    grep -q client-certificate-data "$file" || continue
    sed -n 's/ *client-certificate-data: //p' "$file" | base64 -d >old
    sed -n 's/ *client-key-data: //p' "$file" | base64 -d >key
    text=$(expired old key ca | base64 -w0)
    sed -i "s|\(client-certificate-data: \).*|\1$text|" "$file"
done
for file in "$root"/var/lib/kubelet/pki/kubelet-client-2*.pem; do
    { expired "$file" "$file" ca && sed -n '/BEGIN.*PRIVATE KEY/,$p' "$file"; } >text && cat text >"$file"
done
