# Creates the missing objects of a Helm release, and records those that exist then in the ConfigMap $1. So no object returns
# that a hook or a controller removes. The first line of standard input is a list of the missing objects in JSON, or empty.
# The second one is a list with the names of all objects.
export KUBECONFIG=/etc/kubernetes/admin.conf
umask 077
mkdir -p /run/provision && t=$(mktemp -d /run/provision/release.XXXXXX) || exit 1
trap 'rm -rf "$t"' EXIT
trap 'exit 1' HUP INT TERM
cat >"$t/input" && head -n 1 "$t/input" >"$t/missing" || exit 1
if grep -q . "$t/missing"; then
    apply_patiently "$t/missing" --server-side --field-manager=helm || exit 1
    sleep 5
fi
tail -n 1 "$t/input" | record_objects "$1" release ''
