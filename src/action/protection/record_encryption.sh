# Records in the cluster that all its Secrets are encrypted if $1 is "encrypted". Otherwise it removes that record.
kube -n kube-system delete configmap provision-secrets-encrypted --ignore-not-found >/dev/null || exit 1
[ "$1" != encrypted ] || kube -n kube-system create configmap provision-secrets-encrypted >/dev/null
