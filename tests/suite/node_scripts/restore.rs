//! The scripts of a restore with real programs: etcd 3.4 and 3.5. Each test is a function of `restore.sh`.

use provision::cluster::state::control_plane::vitals::Vitals;
use provision::cluster::state::etcd::cluster_id::EtcdCluster;
use provision::cluster::state::etcd::survivor::Survivor;
use provision::host::{Answer, Query, Script};

use super::scratch_host::{on_scratch_host, text};
use crate::support::trixie;

/// Runs a function with the etcd of this machine, and with that of Debian 13. Returns what it printed with each.
fn with_each_etcd(function: &str) -> [String; 2] {
    let newer = trixie::unpacked(&["etcd-server", "etcd-client"]).display().to_string();
    ["", &newer].map(|programs| run(programs, function))
}

fn run(programs: &str, function: &str) -> String {
    let [clear, copy, drill, prove, snapshot, stage] = [
        Script::ClearPlane,
        Script::CopyEtcdData,
        Script::EtcdDrill,
        Script::EtcdProve,
        Script::EtcdSnapshot,
        Script::EtcdStage,
    ]
    .map(text);
    let variables: [(&str, &str); 11] = [
        ("OBSTACLES", Query::RunningPods.text()),
        ("CLEAR", &*clear),
        ("COPY", &copy),
        ("DRILL", &drill),
        ("PROVE", &prove),
        ("SNAPSHOT", &snapshot),
        ("STAGE", &stage),
        ("CLUSTER", Query::EtcdCluster.text()),
        ("SURVIVOR", Query::Survivor.text()),
        ("VITALS", Query::Vitals.text()),
        ("PROGRAMS", programs),
    ];
    on_scratch_host(&variables, &format!("{}\n{function}", include_str!("restore.sh")))
}

fn answers(printed: &str) -> Vec<Answer> {
    printed.split_terminator("--\n").map(Answer::printed).collect()
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn data_with_the_alarm_nospace_accepts_writes_after_its_restore() {
    assert_eq!(with_each_etcd("full_quota"), ["written\n"; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn empty_database_is_reported_and_not_restored() {
    for printed in with_each_etcd("empty_database") {
        let [vitals, survivor] = &answers(&printed)[..] else { panic!("{printed}") };
        assert!(Vitals::read(vitals).unwrap().is_empty && Survivor::read(survivor).unwrap().is_empty(), "{printed}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn age_of_a_member_that_restarts_is_that_of_its_last_lease() {
    for printed in with_each_etcd("old_member") {
        let [vitals, survivor] = &answers(&printed)[..] else { panic!("{printed}") };
        assert!(!Vitals::read(vitals).unwrap().is_empty, "{printed}");
        assert_eq!(Survivor::read(survivor).unwrap().changed_s, Some(1_700_000_001), "{printed}");
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn cluster_id_of_a_stopped_member_is_that_which_etcd_reports_and_changes_in_a_restore() {
    for printed in with_each_etcd("cluster_ids") {
        let all: Vec<EtcdCluster> = answers(&printed).iter().map(|answer| EtcdCluster::read(answer).unwrap()).collect();
        let [reported, stopped, reported_after, restored] = all[..] else { panic!("{printed}") };

        assert_eq!(stopped, reported);
        assert_eq!(restored, EtcdCluster { id: reported_after.id, is_rebuilt: true });
        assert_ne!(restored.id, stopped.id);
    }
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn copy_of_a_killed_member_has_the_writes_that_only_its_log_has() {
    assert_eq!(with_each_etcd("killed_member"), ["3\n"; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn copy_without_a_replay_of_the_log_says_so() {
    assert_eq!(with_each_etcd("unread_log"), ["log=unread\n"; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn snapshot_is_proved_with_the_etcd_of_the_installed_tools() {
    assert_eq!(with_each_etcd("other_program"), ["keys=1\nkeys=1\n"; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn running_pods_of_controllers_replace_those_of_the_snapshot() {
    let keys = "configmaps/default/settings endpointslices/default/web namespaces/default pods/default/bare \
                pods/default/member pods/default/successor replicasets/default/web\n";
    assert_eq!(with_each_etcd("running_pods"), [keys; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn running_pods_whose_owner_is_newer_than_the_snapshot_are_not_copied() {
    let keys = "deployments/default/web namespaces/default pods/default/web replicasets/default/web\n";
    assert_eq!(with_each_etcd("later_owners"), [keys; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn obstacles_to_the_copy_of_the_running_pods_are_read_from_etcd() {
    let reports =
        "etcd=yes encrypted=no calico=no volumes=no\netcd=yes encrypted=yes calico=yes volumes=yes\netcd=no\n";
    assert_eq!(with_each_etcd("obstacles"), [reports; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn second_restore_of_a_snapshot_has_a_later_revision() {
    // etcd 3.4 cannot increase the revision.
    assert_eq!(with_each_etcd("revisions"), ["2\n2\n", "18000000000000\n18000000010000\n"]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_that_lists_a_member_of_another_cluster_gives_no_snapshot() {
    assert_eq!(with_each_etcd("former_cluster"), ["refused\n"; 2]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn control_plane_is_cleared_while_its_applications_keep_running() {
    assert_eq!(run("", "applications"), "kept\nkilled etcd\nkilled kube-apiserver\n");
}
