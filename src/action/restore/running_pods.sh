# Functions that give the temporary etcd of trial.sh the pods that run now. Without them, each kubelet would stop the pods
# that have started since the backup, all at the same moment. They follow access.sh.
# shellcheck disable=SC2086 # These are arguments.
serving() { etcdctl $a --command-timeout=30s "$@"; }

# owned_objects CLIENT PREFIX: prints the key and the value, in base64, of each pod, ReplicaSet and EndpointSlice that a
# controller has created, in the namespaces of the snapshot. An encrypted object does not show that, and is omitted.
owned_objects() {
    for namespace in $saved_namespaces; do
        for resource in pods replicasets endpointslices; do
            "$1" get "$2/$resource/$namespace/" --prefix --consistency=s -w json >objects || return 1
            tr '{' '\n' <objects | sed -n 's/^"key":"\([^"]*\)".*"value":"\([^"]*\)".*/\1 \2/p' | grep -F -f has-owner
        done
    done
    return 0
}

# keep_running_pods PREFIX FILE: replaces these objects by those of the etcd that serves. The file keeps them for a run that
# finds this etcd cleared. Prints `running=` with their number, or `running=unknown`.
keep_running_pods() {
    export LC_ALL=C
    # The name of this managed field has three forms in base64, which depend on its position.
    for before in '' x xx; do printf '%sf:ownerReferences' "$before" | base64 | cut -c5-20; done >has-owner
    saved_namespaces=$(trial get "$1/namespaces/" --prefix --keys-only | sed -n 's,.*/,,p')

    if serving --command-timeout=5s get health --consistency=s >&2 && owned_objects serving "$1" >running; then
        sort -o running running && mv -fT -- running "$2" || exit 1
    fi
    [ -s "$2" ] || { echo running=unknown; return; }
    owned_objects trial "$1" >saved && sort -o saved saved || fail "failed to list the pods of the snapshot"

    cut -d' ' -f1 "$2" | sort >running-keys
    cut -d' ' -f1 saved | sort | comm -23 - running-keys | while read -r key; do
        trial del -- "$(echo "$key" | base64 -d)" >/dev/null </dev/null || exit 1
    done || fail "failed to remove the ended pods from the snapshot"
    comm -13 saved "$2" | while read -r key value; do
        printf %s "$value" | base64 -d | trial put -- "$(echo "$key" | base64 -d)" >/dev/null || exit 1
    done || fail "failed to write the running pods into the snapshot"
    echo "running=$(wc -l <"$2")"
}
