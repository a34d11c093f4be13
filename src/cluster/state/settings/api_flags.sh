# api_flag NAME: prints each value of an argument of this host's API server.
api_flag() {
    sed -n "s/^ *- [\"']\{0,1\}--$1=//p" /etc/kubernetes/manifests/kube-apiserver.yaml 2>/dev/null | sed "s/[\"']\$//"
}
# Prints the start of all keys of the cluster in etcd, without a slash at its end.
etcd_prefix() { { echo /registry; api_flag etcd-prefix; } | tail -n 1 | sed 's|^|/|; s|//*|/|g; s|/$||'; }
