# Applies the configuration of the cluster and new arguments to the kubelet, and rolls both back when it does not start.
# $1 the node, $2 the arguments, $3 the directory for the rollback, $4 not empty when the cluster signs the serving
# certificate. In an adoption, further arguments are the files of the unit. Their new content is beside $2.
node=$1 flags=$2 kept=$3 requests=$4 k=/var/lib/kubelet
umask 077
[ -z "$requests" ] || keep_serving "$k" || { echo "the kubelet did not create a certificate" >&2; exit 1; }
shift $(($# < 4 ? $# : 4))
mkdir -p "$kept/before" || exit 1
# After an interruption from here on, the next run repeats the whole change.
echo unfinished | put /dev/stdin "$kept/kubelet.yaml" 600 || exit 1
for f in config.yaml kubeadm-flags.env; do
    [ -e "$kept/before/$f" ] || put "$k/$f" "$kept/before/$f" || exit 1
done
kubeadm upgrade node phase kubelet-config || exit 1
chmod 644 "$flags" && put "$flags" "$k/kubeadm-flags.env" || exit 1
for f; do
    old=$kept/before/${f##*/}
    # An empty copy means that the host had no such file.
    if [ -e "$old" ]; then :; elif [ -e "$f" ]; then put "$f" "$old"; else : >"$old"; fi || exit 1
    (umask 022 && mkdir -p "${f%/*}") && put "${flags%/*}/${f##*/}" "$f" || exit 1
done
reload() { systemctl daemon-reload && systemctl -q reenable kubelet; }
[ $# = 0 ] || reload || exit 1
# One command removes all copies. A part of them would let the next change roll back to a mix of two settings.
drop_copies() {
    for f; do shift && set -- "$@" "$kept/before/${f##*/}"; done
    rm -f "$kept/before/config.yaml" "$kept/before/kubeadm-flags.env" "$@"
}
# The kubelet does not start with the checkpoints of another policy or of other reserved resources. The node is drained.
static=$(grep -ilE '(cpu|memory)-?manager-?policy(=|: )static' \
    "$k/config.yaml" "$k/kubeadm-flags.env" "$kept/before/config.yaml" "$kept/before/kubeadm-flags.env")
# An adopted node is not drained, and keeps its policies.
[ $# = 0 ] || static=
forget() { [ -z "$static" ] || { systemctl stop kubelet && rm -f "$k/cpu_manager_state" "$k/memory_manager_state"; }; }
if forget && up; then
    drop_copies "$@"
    [ -n "$requests" ] || grep -q '^serverTLSBootstrap: true' "$k/config.yaml" || rm -f "$k"/pki/kubelet-server-current.pem
    exit 0
fi
journalctl --no-pager -q -n 8 -o cat -u kubelet 2>/dev/null | cut -c1-300 >&2
for f in config.yaml kubeadm-flags.env; do put "$kept/before/$f" "$k/$f"; done
for f; do
    if [ -s "$kept/before/${f##*/}" ]; then put "$kept/before/${f##*/}" "$f"; else rm -f "$f"; fi
done
[ $# = 0 ] || reload
forget
if up; then
    drop_copies "$@"
    echo "the kubelet did not start with the new settings and was rolled back" >&2
else
    echo "the kubelet started neither with the new settings nor with the previous ones" >&2
fi
exit 1
