# Prints the health of the API and of etcd from a control plane: endpoint=ok or endpoint=ERROR, and etcd=JSON with the
# status of all members.
if out=$(api_get /etc/kubernetes/admin.conf 8 /readyz 2>&1); then echo endpoint=ok
else echo "endpoint=$(printf '%s\n' "$out" | head -n 1)"; fi
[ -s "$c/endpoints" ] || [ -f "$p/healthcheck-client.crt" ] || exit 0
# The command fails when a member does not answer, but still prints the others.
echo "etcd=$(etcdctl $a --command-timeout=8s endpoint status --cluster -w json 2>/dev/null)"
