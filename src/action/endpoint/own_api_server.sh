# Sets the server of the kubeconfigs of a control plane to the URL $1. A component uses it from its next start.
for f in admin super-admin kubelet controller-manager scheduler; do
    f=/etc/kubernetes/$f.conf
    [ -s "$f" ] && ! grep -qF "server: $1" "$f" || continue
    text=$(sed "s|^\( *server: \).*|\1$1|" "$f") && printf '%s\n' "$text" | put /dev/stdin "$f" 600 || exit 1
done
