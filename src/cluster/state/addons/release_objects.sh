# Prints whether the Helm release $1 in the namespace $2 is "absent", "ours" (it has the label $3) or "other". With $4,
# also prints its objects, which may contain secrets.
export KUBECONFIG=/etc/kubernetes/admin.conf
records() { kubectl --request-timeout=30s -n "$2" get secrets -l "owner=helm,name=$1${3:+,$3}" -o name; }
all=$(records "$1" "$2") || exit 1
[ -n "$all" ] || { echo absent; exit; }
ours=$(records "$1" "$2" "$3") || exit 1
[ -n "$ours" ] || { echo other; exit; }
echo ours
[ -z "$4" ] || helm get manifest "$1" --namespace "$2"
