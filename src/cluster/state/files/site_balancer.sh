# Prints "balancer=MANIFEST BACKEND..." for the static pod with which Kubespray or KubeKey balance the API on a worker.
for f in nginx-proxy.yml haproxy.yml haproxy.yaml; do
    f=/etc/kubernetes/manifests/$f
    [ -f "$f" ] && ! head -n 1 "$f" | grep -q '^# Written by provision' || continue
    backends=$(sed -n 's|^ *path: *"\{0,1\}\(/etc/[^" ]*\).*|\1|p' "$f" | while read -r d; do
        sed -n 's/^ *server  *\([^ ]*  *\)\{0,1\}\([][0-9a-fA-F:.]*:6443\).*/\2/p' "$d/nginx.conf" "$d/haproxy.cfg" 2>/dev/null
    done | tr '\n' ' ')
    echo "balancer=$f $backends"
    break
done
