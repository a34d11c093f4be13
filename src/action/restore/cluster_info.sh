# Sets the endpoint in the ConfigMap cluster-info, which joining hosts read. After a restore it names the endpoint of
# the snapshot, and kubeadm init does not update it.
# $1 the URL of the endpoint.
now=$(kube -n kube-public get configmap cluster-info -o 'jsonpath={.data.kubeconfig}') || exit 1
[ -n "$now" ] || { echo "the ConfigMap cluster-info has no kubeconfig" >&2; exit 1; }
new=$(printf '%s\n' "$now" | sed "s|^\( *server: \).*|\1$1|")
[ "$now" = "$new" ] && exit 0
# The signatures of the tokens that joins use are created again by the controller manager.
made=$(printf '%s\n' "$new" | kubectl create configmap cluster-info -n kube-public --from-file=kubeconfig=/dev/stdin --dry-run=client -o yaml) || exit 1
printf '%s\n' "$made" | kube -n kube-public replace -f -
