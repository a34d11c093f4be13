# Every certificate of Kubernetes on this host, and nothing but certificates: of a file that holds a key too, only its
# certificates are printed; of a kubeconfig, only client-certificate-data. "pem PATH" and PEM, or "data PATH BASE64".
# $@ more files to look at.
set -- /etc/kubernetes/pki/*.crt /etc/kubernetes/pki/etcd/*.crt /var/lib/kubelet/pki/kubelet.crt /var/lib/kubelet/pki/*-current.pem "$@"
for f; do
    shift
    [ -f "$f" ] || continue
    # A kubelet does not use the certificate that it signed itself once the cluster has signed one.
    case $f in */kubelet/pki/kubelet.crt) [ ! -e "${f%.crt}-server-current.pem" ] || continue ;; esac
    set -- "$@" "$f"
done
# The rules of awk would skip an empty file.
[ $# = 0 ] || awk 'BEGIN {
    for (i = 1; i < ARGC; i++) {
        print "pem " ARGV[i]
        is_certificate = 0
        while ((result = (getline line <ARGV[i])) > 0) {
            if (line ~ /^-----BEGIN /) is_certificate = line ~ /^-----BEGIN CERTIFICATE-----/
            if (is_certificate) print line
            if (line ~ /^-----END /) is_certificate = 0
        }
        if (result < 0) { print "failed to read " ARGV[i] | "cat >&2"; exit 1 }
        close(ARGV[i])
    }
}' "$@" || exit 1
kubeconfigs client-certificate-data
