# Arguments: $1 the namespace, $2 the timeout in seconds. A pod needs a service account, which the
# controller manager creates. A controller manager that just started waits up to 15 s until the lease
# of the previous one expires.
export KUBECONFIG=/etc/kubernetes/admin.conf
until=$(($(date +%s) + $2))
until said=$(kubectl -n "$1" get serviceaccount default -o name 2>&1); do
    [ "$(date +%s)" -lt "$until" ] || { echo "$said" >&2; exit 1; }
    sleep 0.5
done
