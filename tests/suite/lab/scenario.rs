//! The scenarios. Each one runs alone on the kept lab, at either of its versions of Kubernetes, and can be repeated. A new
//! one is a function here and a row in tests/runner/lab_tests.txt.

use super::harness::concurrently;
use super::load::kubectl;
use super::{addons, etcd, kept, nodes, repair, rotation, second_failure, settings, tenants, way_back};
use crate::released::fields;

/// The commands that only read, encrypted Secrets, and the repair of addons.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn inspection() {
    kept::scenario(|lab| {
        concurrently(&[
            &|| assert!(lab.done(&["status", "-i", &lab.inventory()]).contains("HEALTHY")),
            &|| drop(lab.json("preflight", &["-i", &lab.inventory()], &[0])),
            &|| drop(lab.json("audit", &["-i", &lab.inventory()], &[0, 2])),
            &|| etcd::certificates_are_checked(lab),
        ]);
        fields::are_in_reports(fields::OF_INSPECTION, &lab.reports());

        // On this host it is a disk of its own.
        lab.must("cp1", "stat -c %a /var/lib/etcd | grep -x 700");
        etcd::secrets_are_encrypted(lab);
        addons::are_missed_and_repaired(lab);
    });
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn settings() {
    kept::scenario(settings::are_rolled_under_load);
}

/// Backups and drills, the loss of two control planes, and the restore.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn restore() {
    kept::scenario(|lab| {
        let keys = &kept::keys();
        etcd::prepare_restore(lab);
        etcd::backed_up(lab, keys);
        let backup = etcd::backed_up_by_itself(lab, keys);

        kubectl(lab, "create configmap after");
        etcd::lost_and_restored(lab, keys, &backup);
        fields::are_in_reports(fields::OF_RESTORE, &lab.reports());
    });
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn lost_members() {
    kept::scenario(way_back::lost_members_join_as_new_ones);
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn full_quota() {
    kept::scenario(way_back::alarm_ends_with_the_restore);
}

/// It leaves the lab at its first version.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn rollback() {
    kept::scenario(way_back::upgrade_is_taken_back);
}

/// It leaves the lab upgraded.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn held_upgrade() {
    kept::scenario(super::held_upgrade::is_rolled_back_and_survives_repairs);
}

/// A worker is replaced by another kind of host, and that one by a new host with the first name and address.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn replacement() {
    kept::scenario(|lab| {
        nodes::worker_is_replaced(lab, "w2", "w3", 103);
        nodes::worker_is_replaced(lab, "w3", "w2", 102);
        fields::are_in_reports(fields::OF_REPLACEMENT, &lab.reports());
    });
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn renewal() {
    kept::scenario(|lab| {
        etcd::certificates_are_renewed(lab);
        assert!(lab.applied().ends_with("no changes\n"));
    });
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn repair() {
    kept::scenario(repair::worker_is_taken_out_and_returns);
}

/// Each API server restarts six times within a few minutes.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn restarts() {
    kept::scenario(rotation::keys_are_rotated_in_quick_succession);
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn second_failure() {
    kept::scenario(second_failure::drain_is_taken_back_when_the_other_worker_is_lost);
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn ordinary() {
    kept::scenario(tenants::ordinary::are_drained);
}

/// What a drain refuses to lose, what it waits for, and storage that is not healthy.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn drains() {
    kept::scenario(tenants::fates::are_kept);
}
