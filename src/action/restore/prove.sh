# Proves that a cluster can start from $1/snapshot.db, whose sha256 is $2. Changes nothing that runs.
# $3 the prefix of the cluster's keys, $4 the quota of etcd in bytes, $5 the file for running_pods.sh if the snapshot is to get
# the running pods. Then, and when the data fills the quota, this replaces the snapshot, and prints its size and its sha256.
export ETCDCTL_API=3
snapshot=$1/snapshot.db scratch=$1/scratch
umask 077
util version >/dev/null || exit
[ "$(sha256sum <"$snapshot" | cut -c1-64)" = "$2" ] || { echo "the snapshot changed during the transfer" >&2; exit 65; }
if ! command -v "$(trial_program)" >/dev/null; then
    grep -qF -e "$3/namespaces/" "$snapshot" || fail "the snapshot has no namespaces: it is not the data of a cluster"
    echo 'skipped=yes'
    exit 0
fi

end_trial || fail "the etcd of an earlier test does not end"
trap end_trial EXIT
trap 'exit 143' HUP INT TERM
start_trial "$snapshot" "$3"
rewritten=${5:-}
[ -z "${5:-}" ] || keep_running_pods "$3" "$5" "$2"
if is_full "$(stat -c %s -- "$snapshot")" "$4"; then
    free_space "$4"
    echo freed=yes
    rewritten=yes
fi
[ -z "$rewritten" ] || trial snapshot save "$scratch/rewritten.db" >&2 || exit 1
prove_write

echo "keys=$keys"
[ -n "$rewritten" ] || exit 0
mv -fT -- "$scratch/rewritten.db" "$snapshot" || exit 1
echo "size=$(stat -c %s -- "$snapshot")"
echo "sha256=$(sha256sum <"$snapshot" | cut -c1-64)"
