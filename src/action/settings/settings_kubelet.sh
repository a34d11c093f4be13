# Applies the configuration of the cluster and new arguments to the kubelet, and rolls both back when it does not start.
# $1 the node, $2 the arguments, $3 the directory for the rollback, $4 not empty when the cluster signs the serving
# certificate.
export PATH=$PATH:/usr/local/bin
node=$1 flags=$2 kept=$3 k=/var/lib/kubelet
umask 077
[ -z "$4" ] || keep_serving "$k" || { echo "the kubelet did not create a certificate" >&2; exit 1; }
mkdir -p "$kept/before" || exit 1
# After an interruption from here on, the next run repeats the whole change.
echo unfinished | put /dev/stdin "$kept/kubelet.yaml" 600 || exit 1
for f in config.yaml kubeadm-flags.env; do
    [ -e "$kept/before/$f" ] || put "$k/$f" "$kept/before/$f" || exit 1
done
kubeadm upgrade node phase kubelet-config || exit 1
chmod 644 "$flags" && put "$flags" "$k/kubeadm-flags.env" || exit 1
# The kubelet does not start with the checkpoints of another policy or of other reserved resources. The node is drained.
static=$(grep -ilE '(cpu|memory)-?manager-?policy(=|: )static' \
    "$k/config.yaml" "$k/kubeadm-flags.env" "$kept/before/config.yaml" "$kept/before/kubeadm-flags.env")
forget() { [ -z "$static" ] || { systemctl stop kubelet && rm -f "$k/cpu_manager_state" "$k/memory_manager_state"; }; }
if forget && up; then
    rm -f "$kept/before/config.yaml" "$kept/before/kubeadm-flags.env"
    [ -n "$4" ] || grep -q '^serverTLSBootstrap: true' "$k/config.yaml" || rm -f "$k"/pki/kubelet-server-current.pem
    exit 0
fi
journalctl --no-pager -q -n 8 -o cat -u kubelet 2>/dev/null | cut -c1-300 >&2
for f in config.yaml kubeadm-flags.env; do put "$kept/before/$f" "$k/$f"; done
forget
if up; then
    rm -f "$kept/before/config.yaml" "$kept/before/kubeadm-flags.env"
    echo "the kubelet did not start with the new settings and was rolled back" >&2
else
    echo "the kubelet started neither with the new settings nor with the previous ones" >&2
fi
exit 1
