# Begins every script and every query. Scripts that are installed on nodes as files run without it.
export PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# kubectl as the administrator. A probe that waits for a dead API delays every command, and a long list needs more time.
kube_within() { _seconds=$1; shift; kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout="${_seconds}s" "$@"; }
kube_briefly() { kube_within 10 "$@"; }
kube() { kube_within 20 "$@"; }
kube_patiently() { kube_within 60 "$@"; }
refuse_argument() { echo "unknown argument: $1" >&2; exit 64; }
