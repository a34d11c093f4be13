# Prints the time in seconds since the epoch, and a list with the Lease object of provision if it exists.
# Exit status 3: the host is not a control plane yet.
[ -s /etc/kubernetes/admin.conf ] || exit 3
date +%s
api_get /etc/kubernetes/admin.conf 5 \
    '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases?fieldSelector=metadata.name%3Dprovision'
