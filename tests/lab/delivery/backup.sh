# shellcheck shell=bash disable=SC2154 # delivery.sh sets these variables
# A part of delivery.sh: Velero.

# The selector of the Deployment also matches the pods of the agent.
velero() { k -n velero exec service/velero -c velero -- /velero "$@"; }
in_ledger() { k -n ledger exec ledger -c main -- sh -c "$1"; }

# The exit code of velero does not show a failed backup or restore.
completes() { # backup|restore OPTION...
    local id=ledger-$EPOCHSECONDS
    # The store runs only while this script does, and Velero checks it once a minute.
    k -n velero wait backupstoragelocation/default --for 'jsonpath={.status.phase}=Available' --timeout 3m
    velero "$1" create "$id" --wait "${@:2}"
    [ "$(k -n velero get "$1" "$id" -o 'jsonpath={.status.phase}')" = Completed ] || fail "$(velero "$1" describe "$id")"
    echo "$id" >"$1.id"
}

# Its node has a taint, as the nodes for databases often have.
create_ledger() {
    k create namespace ledger
    k -n ledger apply -f - <<<'{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}'
    must "the namespace has its service account" k -n ledger get serviceaccount default
    pod ledger 'sleep 86400' '.spec.containers[0].volumeMounts = [{name: "data", mountPath: "/data"}] | .spec += {
        nodeSelector: {"kubernetes.io/hostname": "cp1"},
        tolerations: [{key: "node-role.kubernetes.io/control-plane"}],
        volumes: [{name: "data", persistentVolumeClaim: {claimName: "data"}}]
    }' | k -n ledger create -f -
    k -n ledger wait pod/ledger --for condition=Ready --timeout 5m

    in_ledger 'head -c 4000000 /dev/urandom >/data/entries && sha256sum /data/entries' >entries.sha256
}

delete_ledger() {
    k delete namespace ledger --timeout 5m
    must "its volume is deleted" on cp1 '[ -z "$(ls /var/lib/local-path 2>&1)" ]'
}

ledger_returns() {
    completes restore --from-backup "$(cat backup.id)"
    k -n ledger wait pod/ledger --for condition=Ready --timeout 5m
    in_ledger 'sha256sum /data/entries' | cmp - entries.sha256 || fail "the volume has other data"
    say "the deleted namespace has returned with the data of its volume"

    completes backup --include-namespaces ledger
    # No node with a local volume is drained.
    delete_ledger
}

backup() {
    create_ledger
    completes backup --include-namespaces ledger
    delete_ledger
    ledger_returns
}
