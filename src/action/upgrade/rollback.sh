# Rolls back the files in the list $2 from the content store $1. Restarts containerd when it is in the list, and then
# the kubelet. Prints the version of the kubelet.
[ -s "$2" ] || { echo "there is no $2: the previous version was not kept" >&2; exit 1; }
# Nothing is changed unless all files are present and intact.
while read -r h _ f; do
    [ "$(sha256 "$1/$h" 2>/dev/null)" = "$h" ] || { echo "$f of the previous version is damaged or missing in the node's store" >&2; exit 1; }
done <"$2"
rm -f /var/lib/provision/upgrade/kubeadm
systemctl stop kubelet
while read -r h m f; do
    put "$1/$h" "$f" "$m" || exit 1
done <"$2"
# If this fails, fapolicyd may still allow the programs, so they are started.
# shellcheck disable=SC2046 # No path contains white space.
trust $(cut -d' ' -f3 "$2")
systemctl daemon-reload
if grep -q ' /usr/local/bin/containerd$' "$2"; then
    set_newer_drop_ins_aside || exit 1
    systemctl reset-failed containerd 2>/dev/null
    systemctl restart containerd || { journalctl --no-pager -n 8 -u containerd >&2 2>/dev/null; exit 1; }
fi
systemctl reset-failed kubelet 2>/dev/null
systemctl start kubelet && /usr/local/bin/kubelet --version | { read -r _ v && echo "$v"; }
