# Approves CertificateSigningRequests. Standard input has a line for each: its name, and the object in base64.
failed=0
while read -r name object; do
    # `kubectl certificate approve NAME` approves whatever has the name by then, and a node can delete its request and
    # create another one. The API server refuses this object when its version is not the one that was checked.
    said=$(printf %s "$object" | base64 -d | kube_briefly replace \
        --raw "/apis/certificates.k8s.io/v1/certificatesigningrequests/$name/approval" -f - 2>&1 >/dev/null) && continue
    printf '%s: %s\n' "$name" "$said" >&2
    failed=1
done
exit $failed
