# A kubelet that requests its serving certificate refuses every connection until it has one, and `kubectl logs` fails. So
# its store in $1/pki gets the self-signed certificate that it has served so far. It reads these names when it has no
# certificate of the cluster (NewFileStore in client-go/util/certificate/certificate_store.go).
keep_serving() {
    ! grep -q '^serverTLSBootstrap: true' "$1/config.yaml" || return 0
    # A kubelet creates this certificate for a year, never renews it, and would not serve it from its store when it has
    # expired. It creates another one when it starts without it.
    if [ ! -e "$1/pki/kubelet.crt" ] || [ -n "$(find "$1/pki/kubelet.crt" -mtime +300)" ]; then
        rm -f "$1/pki/kubelet.crt" "$1/pki/kubelet.key"
        up || return 1
    fi
    rm -f "$1/pki/kubelet-server-current.pem"
    ln -sfn kubelet.crt "$1/pki/kubelet-server.crt" && ln -sfn kubelet.key "$1/pki/kubelet-server.key"
}
