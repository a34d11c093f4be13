//! The scripts of a recovery, with the database of a real etcd that was killed.

use provision::cluster::state::etcd::survivor::Survivor;
use provision::host::{Answer, Query, Script};

use super::scratch_host::{on_scratch_host, text};

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn database_of_a_killed_member_is_restored_and_a_damaged_one_replaces_no_copy() {
    let (copy, stage) = (text(Script::CopyEtcdData), text(Script::EtcdStage));
    let printed = on_scratch_host(
        &[("COPY", &copy), ("STAGE", &stage), ("SURVIVOR", Query::Survivor.text())],
        r#"ip link set lo up; d=/var/lib/provision/recovery peer=http://127.0.0.1:2380; exec 3>&1 >&2
        start() {
            etcd --name cp2 --data-dir "$1" --initial-advertise-peer-urls $peer --initial-cluster cp2=$peer 2>/dev/null &
            etcdctl --command-timeout=120s get shop --print-value-only >value
        }
        start /var/lib/etcd; etcdctl put shop newest-order
        until grep -q newest-order /var/lib/etcd/member/snap/db; do sleep 0.1; done; etcdctl defrag --command-timeout=120s
        kill -KILL $!; wait $! || :
        run "$COPY" $d ''

        echo damaged >/var/lib/etcd/member/snap/db
        if run "$COPY" $d ''; then exit 1; fi
        rm -r /var/lib/etcd
        run "$COPY" $d ''; run "$SURVIVOR" $d >&3

        run "$STAGE" $d cp2 $peer "$(tail -n 1 $d/status)"
        start $d/data; grep -x newest-order value

        etcdctl put shop saved-order; etcdctl snapshot save plain.db; etcdctl put shop later-order
        kill -KILL $!; wait $! || :
        if run "$COPY" $d "$PWD/missing.db"; then exit 1; fi
        run "$COPY" $d-plain "$PWD/plain.db"
        run "$STAGE" $d-plain cp2 $peer "$(tail -n 1 $d-plain/status)"
        start $d-plain/data; grep -x saved-order value"#,
    );

    let survivor = Survivor::read(&Answer::printed(printed)).unwrap();
    assert_eq!((survivor.has_data, survivor.revision), (true, Some(2)));
    assert_eq!(survivor.voters.into_values().collect::<Vec<_>>(), ["cp2"]);
}
