#!/bin/sh
# The cases of restore.rs, which run on a scratch host. They print their results to descriptor 3.
exec 3>&1 >&2
ip link set lo up
[ -z "$PROGRAMS" ] || cp "$PROGRAMS"/usr/bin/etcd* /usr/local/bin/
export ETCDCTL_API=3
d=/var/lib/provision/recovery peer=http://127.0.0.1:2380

# start DIRECTORY [ARGUMENT...]
start() {
    data=$1
    shift
    etcd --name cp --data-dir "$data" --initial-advertise-peer-urls $peer --initial-cluster cp=$peer "$@" 2>>etcd.log &
    etcd=$!
    etcdctl --command-timeout=120s get health
}
stop() { kill $etcd && { wait $etcd || :; }; }
start_cluster() { start /var/lib/etcd "$@" && etcdctl put /registry/namespaces/default object; }
digest() { sha256sum <$d/snapshot.db | cut -c1-64; }
answer() { run "$@" >&3 && echo -- >&3; }
# refused WORDS SCRIPT ARGUMENT...
refused() {
    words=$1
    shift
    if run "$@" 2>errors; then return 1; fi
    grep "$words" errors || { cat errors && return 1; }
}
# The scripts reach the etcd that serves through these files. A member without TLS does not use the certificates.
write_client() {
    c=/etc/provision/etcd-client
    write $c/endpoints http://127.0.0.1:2379
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=etcd -keyout $c/apiserver-etcd-client.key -out $c/ca.crt
    cp $c/ca.crt $c/apiserver-etcd-client.crt
}

full_quota() {
    start_cluster --quota-backend-bytes 4000000
    head -c 200000 /dev/zero | tr '\0' x >big
    while etcdctl put /registry/configmaps/big <big; do sleep 0.02; done
    etcdctl alarm list | grep NOSPACE
    stop
    run "$COPY" $d ''

    run "$DRILL" /var/lib/provision/drill $d/snapshot.db "$(digest)" 4000000 | grep -x keys=2
    refused 'increase quota-backend-bytes' "$DRILL" /var/lib/provision/drill $d/snapshot.db "$(digest)" 100000
    refused 'increase quota-backend-bytes' "$PROVE" $d "$(digest)" /registry 100000
    run "$PROVE" $d "$(digest)" /registry 4000000 >proved
    grep -x "sha256=$(digest)" proved

    run "$STAGE" $d cp $peer "$(digest)"
    start $d/data --quota-backend-bytes 4000000
    [ "$(etcdctl get /registry/configmaps/big --print-value-only)" = "$(cat big)" ]
    [ -z "$(etcdctl get /provision/trial)" ]
    etcdctl put /registry/configmaps/new <big
    echo written >&3
}

empty_database() {
    start /var/lib/etcd
    stop
    answer "$VITALS"
    answer "$SURVIVOR" $d

    run "$COPY" $d ''
    refused 'no namespaces' "$PROVE" $d "$(digest)" /registry 4000000
    rm -f /usr/bin/etcd /usr/local/bin/etcd
    refused 'no namespaces' "$PROVE" $d "$(digest)" /registry 4000000
}

old_member() {
    start_cluster
    # The ends of Lease objects that were renewed at 1700000000 s and a second later.
    for first in '\200' '\201'; do
        printf '\020\050\042\014\010%b\342\317\252\006\020\200\204\257\337\001' "\\0${first#?}" | etcdctl put /registry/leases/cp
    done
    stop
    start /var/lib/etcd
    stop
    answer "$VITALS"
    answer "$SURVIVOR" $d
}

cluster_ids() {
    reported() { printf 'status=%s\n--\n' "$(etcdctl endpoint status -w json)" >&3; }
    start_cluster
    reported
    stop
    answer "$CLUSTER" stacked

    run "$COPY" $d ''
    run "$PROVE" $d "$(digest)" /registry 4000000 >proved
    [ "$(cat proved)" = keys=1 ]
    run "$STAGE" $d cp $peer "$(digest)"
    mv $d/data /var/lib/provision-etcd
    start /var/lib/provision-etcd
    reported
    answer "$CLUSTER" unit
}

killed_member() {
    # The database gets the writes only after an hour.
    start_cluster --backend-batch-interval 1h
    for name in a b c; do etcdctl put /registry/configmaps/$name acknowledged; done
    kill -KILL $etcd && { wait $etcd || :; }

    run "$COPY" $d ''
    [ ! -e $d/scratch ]
    run "$STAGE" $d cp $peer "$(digest)"
    start $d/data
    etcdctl get /registry/configmaps/ --prefix --print-value-only | grep -c acknowledged >&3
}

unread_log() {
    start_cluster
    stop
    run "$COPY" $d '' >&3
    rm -f /usr/bin/etcd /usr/local/bin/etcd
    run "$COPY" $d '' >&3
}

other_program() {
    start_cluster
    stop
    run "$COPY" $d ''
    aside=/usr/local/bin/provision-etcd-trial
    prove() { run "$PROVE" $d "$(digest)" /registry 4000000 >&3; }

    # An abandoned restore has left the program of another bundle.
    printf '#!/bin/sh\necho etcd Version: 9.0.0\n' >$aside && chmod +x $aside
    prove

    mv $aside newer && cp "$(command -v etcd)" $aside && cp newer /usr/local/bin/etcd
    prove
}

running_pods() {
    write_client
    owned() { printf 'k8s\0%s{"f:ownerReferences":{}}\n\n' "$2" | etcdctl put "/registry/$1"; }
    prove() { cp backup.db $d/snapshot.db && run "$PROVE" $d "$(digest)" /registry 40000000 /var/lib/provision/running-pods; }

    start_cluster
    owned pods/default/evicted 1
    owned pods/default/member old
    etcdctl put /registry/pods/default/bare of-the-backup
    etcdctl put /registry/configmaps/default/settings of-the-backup
    mkdir -p $d && etcdctl snapshot save backup.db

    etcdctl del /registry/pods/default/evicted
    etcdctl del /registry/pods/default/bare
    owned pods/default/member new
    owned pods/default/successor 1
    owned replicasets/default/web 12
    owned endpointslices/default/web 123
    owned pods/later-namespace/web 1
    owned configmaps/default/settings later
    etcdctl put /registry/pods/default/later-bare later
    etcdctl get /registry/pods/default/member --print-value-only >member
    prove | grep -x running=4

    # An interrupted restore has cleared that etcd.
    stop
    prove | grep -x running=4
    run "$STAGE" $d cp $peer "$(digest)"
    start $d/data
    etcdctl get /registry/pods/default/member --print-value-only | cmp - member
    etcdctl get /registry/configmaps/default/settings | grep -x of-the-backup
    etcdctl get /registry/ --prefix --keys-only | sed -n 's,^/registry/,,p' | xargs >&3

    # The copy of an abandoned attempt is not for another snapshot.
    cp backup.db first.db && etcdctl snapshot save backup.db
    stop
    prove | grep -x running=unknown

    cp first.db backup.db
    rm /var/lib/provision/running-pods
    prove | grep -x running=unknown

    start /var/lib/etcd
    etcdctl put /registry/pods/default/encrypted k8s:enc:aescbc:v1:key:1
    prove | grep -x running=unknown
}

later_owners() {
    write_client
    uid() { echo "0000000$1-aaaa-bbbb-cccc-dddddddddddd"; }
    # object KEY UID OWNER
    object() {
        printf 'k8s\0%s\n{"f:metadata":{"f:ownerReferences":{".":{},"k:{\\"uid\\":\\"%s\\"}":{}}}}' "$(uid "$2")" "$(uid "$3")" |
            etcdctl put "/registry/$1"
    }

    start_cluster
    etcdctl put /registry/deployments/default/web "$(uid 1)"
    mkdir -p $d && etcdctl snapshot save $d/snapshot.db

    object replicasets/default/web 2 1
    object pods/default/web 3 2
    object replicasets/default/later 4 9
    object pods/default/later 5 4
    object pods/default/of-a-later-job 6 8
    run "$PROVE" $d "$(digest)" /registry 40000000 /var/lib/provision/running-pods | grep -x running=2

    stop
    run "$STAGE" $d cp $peer "$(digest)"
    start $d/data
    etcdctl get /registry/ --prefix --keys-only | sed -n 's,^/registry/,,p' | xargs >&3
}

obstacles() {
    write_client
    report() { run "$OBSTACLES" /registry | xargs >&3; }

    start_cluster
    printf 'k8s\0plain' | etcdctl put /registry/pods/default/web
    report
    etcdctl put /registry/replicasets/default/web k8s:enc:aescbc:v1:key:1
    etcdctl put /registry/crd.projectcalico.org/ipamblocks/10-244-0-0-26 block
    etcdctl put /registry/volumeattachments/csi-1 attachment
    report
    stop
    report
}

revisions() {
    start_cluster
    stop
    run "$COPY" $d ''
    for revision in 18000000000000 18000000010000; do
        run "$STAGE" $d cp $peer "$(digest)" '' '' $revision
        start $d/data
        etcdctl get health -w json | sed 's/.*"revision":\([0-9]*\).*/\1/' >&3
        stop
    done
}

former_cluster() {
    member() { # NUMBER CLUSTER
        etcd --name "m$1" --data-dir "data$1" --initial-cluster "$2" --listen-peer-urls "http://127.0.0.$1:2380" \
            --initial-advertise-peer-urls "http://127.0.0.$1:2380" --listen-client-urls "http://127.0.0.$1:2379" \
            --advertise-client-urls "http://127.0.0.$1:2379" 2>>etcd.log &
        etcd=$!
    }
    answers() { etcdctl --endpoints "http://127.0.0.$1:2379" --command-timeout=120s put health yes; }
    all=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
    for number in 1 2 3; do member $number $all; done
    for number in 1 2 3; do answers $number; done

    write_client
    run "$SNAPSHOT" /var/lib/provision/etcd-snapshot

    stop
    until answers 1; do sleep 1; done
    run "$SNAPSHOT" /var/lib/provision/etcd-snapshot

    rm -r data3
    member 3 m3=http://127.0.0.3:2380
    answers 3
    refused 'from before a recovery' "$SNAPSHOT" /var/lib/provision/etcd-snapshot
    echo refused >&3
}

applications() {
    # The containers are files in /run/tasks. Those of pods have the ids of their names.
    cat >/usr/local/bin/ctr <<'END'
#!/bin/sh
for last; do :; done
case $* in
*'containers ls -q'*) [ ! -e "/run/tasks/${last##*==}" ] || echo "${last##*==}" ;;
*'tasks ls') for task in /run/tasks/*; do echo "${task##*/} 1 RUNNING"; done ;;
*'tasks kill'*) rm "/run/tasks/$last" && echo "killed $last" >>/run/killed ;;
*) exit 1 ;;
esac
END
    chmod +x /usr/local/bin/ctr
    volume=/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/cache
    staying="/run/tasks/web $volume/file /var/lib/cni/networks/pods/10.244.0.5 /var/log/pods/shop_web_1/web/0.log"
    going='/var/lib/etcd/member/snap/db /etc/kubernetes/pki/ca.key /etc/kubernetes/pki/ca.crt /etc/kubernetes/kubelet.conf
        /etc/kubernetes/manifests/etcd.yaml /var/lib/kubelet/pki/kubelet.crt /var/lib/kubelet/config.yaml /etc/provision/joined
        /run/tasks/etcd /run/tasks/kube-apiserver'
    mkdir -p $volume && mount -t tmpfs none $volume
    for path in $staying $going; do write "$path"; done

    for _ in 1 2; do run "$CLEAR" aside=/var/lib/provision/before-restore-1 >&3; done
    for path in $staying /var/lib/provision/before-restore-1/etcd/member/snap/db; do [ -s "$path" ]; done
    for path in $going; do [ ! -e "$path" ]; done
    cat /run/killed >&3
}
