# Functions that give the temporary etcd of trial.sh the pods that run now. Without them, each kubelet would stop the pods
# that have started since the backup, all at the same moment. They follow access.sh.
# shellcheck disable=SC2086 # These are arguments.
serving() { etcdctl $a --command-timeout=30s "$@"; }

# owned_objects CLIENT PREFIX: prints the key and the value, in base64, of each pod, ReplicaSet and EndpointSlice that a
# controller has created, in the namespaces of the snapshot. An encrypted object does not show that, so one fails this function.
owned_objects() {
    for namespace in $saved_namespaces; do
        for resource in pods replicasets endpointslices; do
            "$1" get "$2/$resource/$namespace/" --prefix --consistency=s -w json >objects || return 1
            ! grep -qF '"value":"azhzOmVuY' objects || return 1
            tr '{' '\n' <objects | sed -n 's/^"key":"\([^"]*\)".*"value":"\([^"]*\)".*/\1 \2/p' | grep -F -f has-owner
        done
    done
    return 0
}

# Prints the uids of the owners of the object whose value, in base64, is $1.
owners_of() {
    printf %s "$1" | base64 -d | grep -aoE '"f:ownerReferences":[{]("[.]":[{][}],)?("k:[^}]*[}]":[{][}],?)*' | grep -oE "$uid"
}

# keep_running_pods PREFIX FILE DIGEST: replaces these objects by those of the etcd that serves. The file keeps them for a run
# with the same snapshot that finds this etcd cleared. Prints `running=` with their number, or `running=unknown`.
keep_running_pods() {
    export LC_ALL=C
    # The name of this managed field has three forms in base64, which depend on its position.
    for before in '' x xx; do printf '%sf:ownerReferences' "$before" | base64 | cut -c5-20; done >has-owner
    saved_namespaces=$(trial get "$1/namespaces/" --prefix --keys-only | sed -n 's,.*/,,p')

    if serving --command-timeout=5s get health --consistency=s >&2 && owned_objects serving "$1" >running; then
        { echo "$3" && sort running; } >copy && mv -fT -- copy "$2" || exit 1
    fi
    [ -s "$2" ] && [ "$(head -n 1 "$2")" = "$3" ] || { echo running=unknown; return; }
    tail -n +2 "$2" >running
    owned_objects trial "$1" >saved && sort -o saved saved || fail "failed to list the pods of the snapshot"

    cut -d' ' -f1 running | sort >running-keys
    cut -d' ' -f1 saved | sort | comm -23 - running-keys | while read -r key; do
        trial del -- "$(echo "$key" | base64 -d)" >/dev/null </dev/null || exit 1
    done || fail "failed to remove the ended pods from the snapshot"

    # An owner that was created after the backup has a uid that the snapshot cannot contain. A ReplicaSet comes before its
    # pods, and makes its own uid known.
    uid='[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}'
    grep -aoE "$uid" "$snapshot" | sort -u >known
    : >omitted
    comm -13 saved running | while read -r key value; do echo "$(echo "$key" | base64 -d) $value"; done | sort -r >changed
    while read -r key value; do
        if owners_of "$value" | grep -qvxF -f known; then echo "$key" >>omitted && continue; fi
        printf %s "$value" | base64 -d >object && trial put -- "$key" <object >/dev/null ||
            fail "failed to write the running pods into the snapshot"
        case $key in "$1"/replicasets/*) grep -aoE "$uid" object >>known || : ;; esac
    done <changed
    echo "running=$(($(wc -l <running) - $(wc -l <omitted)))"
}
