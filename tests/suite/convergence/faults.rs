//! Faults of hosts and of the network between them: provision pauses with the cause, and the next runs converge once the
//! fault is repaired.

use std::time::Duration;

use provision::bundle::BundleManifest;
use provision::core::error::Kind;
use provision::fake::{FakeCluster, Fault, FaultRow};
use provision::inventory::Inventory;

use super::settings;
use super::upgrade;
use crate::support::sweep::{Faulted, Sweep};
use crate::support::world::{
    apply_once, assert_sound, bundle, converge, fresh, inventory, plan_ids, snapshot, undisturbed,
};

const OF_HOSTS: [Fault; 4] = [Fault::DropAfterEffect, Fault::Reboot, Fault::DiskFull, Fault::ReadOnly];
/// The time limit of the run with a fault, and of those after the repair.
const LIMIT: Duration = Duration::from_secs(300);

/// The name of an operation, the world before it, and what it applies.
type Operation = (&'static str, FakeCluster, Inventory, BundleManifest);

/// Applies with each fault, repairs everything, and applies again until nothing is left to do.
async fn survives((name, start, inv, bundle): Operation, faults: &[Fault]) {
    let command = async |fake: &FakeCluster| {
        tokio::time::timeout(LIMIT, apply_once(fake, &inv, &bundle)).await.expect("apply does not end").map(drop)
    };
    let mut sweep = Sweep::new(name, &start, faults, command).await.thinned(3);
    let mut wanted = snapshot(&sweep.reference);
    wanted.forget_kept();
    while let Some(Faulted { fake, result, what, .. }) = sweep.next_fault().await {
        if let Err(error) = result {
            let (report, world) = (error.report(), fake.world());
            assert!(world.machines.keys().any(|name| report.contains(name.as_str())), "{what}: no host: {report}");
        }
        fake.world().repair();
        let converged = tokio::time::timeout(LIMIT, converge(&fake, &inv, &bundle, 3)).await;
        converged.unwrap_or_else(|_| panic!("{what}: it does not end")).unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_sound(&fake, &what);
        let mut found = snapshot(&fake);
        found.forget_kept();
        assert_eq!(found, wanted, "{what}");
    }
}

fn install() -> Operation {
    let inv = inventory();
    let bundle = bundle(&inv);
    ("install", fresh(&inv, &bundle), inv, bundle)
}

async fn upgrade() -> Operation {
    let (start, inv, bundle) = upgrade::before().await;
    ("upgrade", start, inv, bundle)
}

#[tokio::test(start_paused = true)]
async fn install_converges_after_any_fault_of_a_host() {
    survives(install(), &OF_HOSTS).await;
}

#[tokio::test(start_paused = true)]
async fn upgrade_converges_after_any_fault_of_a_host() {
    survives(upgrade().await, &OF_HOSTS).await;
}

#[tokio::test(start_paused = true)]
async fn change_of_settings_converges_after_any_fault_of_a_host() {
    let (start, bundle) = settings::start().await;
    survives(("settings", start, settings::after(), bundle), &OF_HOSTS).await;
}

/// provision reaches every host, but one host and the other nodes do not reach each other.
#[tokio::test(start_paused = true)]
async fn install_and_joins_pause_while_nodes_do_not_reach_each_other() {
    survives(install(), &[Fault::CutOff]).await;
}

#[tokio::test(start_paused = true)]
async fn upgrade_pauses_while_nodes_do_not_reach_each_other() {
    survives(upgrade().await, &[Fault::CutOff]).await;
}

#[tokio::test(start_paused = true)]
async fn host_whose_clock_is_ten_minutes_off_is_reported_and_nothing_is_changed() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let mut row = FaultRow::new("install", "a clock is 10 minutes off");
    for name in ["cp1", "w2"] {
        row.begin();
        let fake = fresh(&inv, &bundle);
        fake.world().now_s = chrono::Utc::now().timestamp();
        fake.world().machines.get_mut(name).unwrap().clock_ahead_s = -600;
        let before = snapshot(&fake);
        let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
        let report = error.report();
        assert_eq!(error.kind(), Kind::Refused);
        assert!(report.contains(&format!("{name}: clock: its clock differs from that of ")), "{report}");
        assert_eq!(report.matches(": clock: ").count(), 1, "other hosts are blamed: {report}");
        assert!(report.contains("by 600") || report.contains("by 599"), "{report}");
        assert_eq!(snapshot(&fake), before);
        fake.world().repair();
        converge(&fake, &inv, &bundle, 1).await.unwrap();
        row.survived();
    }
}

#[tokio::test(start_paused = true)]
async fn apply_is_refused_while_the_file_system_of_a_node_is_read_only() {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    fake.world().machines.get_mut("w1").unwrap().read_only = true;
    let error = plan_ids(&fake, &inv, &bundle).await.unwrap_err();
    assert!(
        error.kind() == Kind::Refused && error.report().contains("w1: disk: its file system is read-only"),
        "{error}"
    );
    fake.world().repair();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
}
