//! Faults of hosts and of the network between them: provision pauses with the cause, and the next runs converge once the
//! fault is repaired.

use std::ops::Range;
use std::time::Duration;

use futures::StreamExt as _;
use provision::bundle::BundleManifest;
use provision::core::error::Kind;
use provision::fake::{FakeCluster, Fault, FaultRow};
use provision::inventory::Inventory;

use super::settings;
use super::upgrade;
use crate::support::world::{
    Snapshot, apply_once, assert_sound, bundle, converge, copy, fresh, in_words, inventory, plan_ids, sampled,
    snapshot, undisturbed,
};

const OF_HOSTS: [Fault; 4] = [Fault::DropAfterEffect, Fault::Reboot, Fault::DiskFull, Fault::ReadOnly];
/// The time limit of all runs after one fault. The longest wait is that for a node that does not become Ready, and other
/// points are tried at the same time.
const LIMIT: Duration = Duration::from_secs(300);

/// What an undisturbed run reaches from a start, and its calls.
struct Operation<'a> {
    name: &'a str,
    start: FakeCluster,
    inv: Inventory,
    bundle: BundleManifest,
    wanted: Snapshot,
    calls: Range<u64>,
}

impl<'a> Operation<'a> {
    async fn new(name: &'a str, start: FakeCluster, inv: Inventory, bundle: BundleManifest) -> Self {
        let reference = copy(&start);
        apply_once(&reference, &inv, &bundle).await.unwrap_or_else(|e| panic!("{name}: {}", e.report()));
        let first = start.world().calls;
        let last = reference.world().calls;
        let mut wanted = snapshot(&reference);
        wanted.forget_kept();
        Self { name, start, inv, bundle, wanted, calls: first..last }
    }

    /// Applies with the fault at one call, repairs everything, and applies again until nothing is left to do.
    async fn survives(&self, fault: Fault, call: u64) {
        let what = format!("{}, {fault:?} at call {call}", self.name);
        let fake = copy(&self.start);
        fake.world().faults.insert(call, fault);
        let work = async {
            if let Err(error) = apply_once(&fake, &self.inv, &self.bundle).await {
                let (report, world) = (error.report(), fake.world());
                assert!(world.machines.keys().any(|name| report.contains(name.as_str())), "{what}: no host: {report}");
            }
            {
                let mut world = fake.world();
                world.faults.clear();
                world.repair();
            }
            converge(&fake, &self.inv, &self.bundle, 3).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        };
        tokio::time::timeout(LIMIT, work).await.unwrap_or_else(|_| panic!("{what}: it does not end"));
        assert_sound(&fake, &what);
        let mut found = snapshot(&fake);
        found.forget_kept();
        assert_eq!(found, self.wanted, "{what}");
    }

    /// Tries each fault at every call. With `PROVISION_TEST_CALLS`, the faults take turns at the calls that it selects.
    /// The waits of several calls overlap.
    async fn survives_all(&self, faults: &[Fault], every: usize) {
        let all = std::env::var_os("PROVISION_TEST_CALLS").is_none();
        for (turn, fault) in faults.iter().enumerate() {
            let (skipped, step) = if all { (0, every) } else { (turn, every * faults.len()) };
            let calls: Vec<u64> = sampled(self.calls.clone()).skip(skipped).step_by(step).collect();
            let mut row = FaultRow::new(self.name, in_words(*fault));
            row.tried = calls.len();
            let mut points =
                futures::stream::iter(calls.iter().map(|call| self.survives(*fault, *call))).buffer_unordered(16);
            while let Some(()) = points.next().await {
                row.survived();
            }
        }
    }
}

async fn install() -> Operation<'static> {
    let inv = inventory();
    let bundle = bundle(&inv);
    Operation::new("install", fresh(&inv, &bundle), inv, bundle).await
}

async fn upgrade() -> Operation<'static> {
    let (start, inv, bundle) = upgrade::before().await;
    Operation::new("upgrade", start, inv, bundle).await
}

#[tokio::test(start_paused = true)]
async fn install_converges_after_any_fault_of_a_host() {
    install().await.survives_all(&OF_HOSTS, 1).await;
}

#[tokio::test(start_paused = true)]
async fn upgrade_converges_after_any_fault_of_a_host() {
    upgrade().await.survives_all(&OF_HOSTS, 1).await;
}

#[tokio::test(start_paused = true)]
async fn change_of_settings_converges_after_any_fault_of_a_host() {
    let (start, bundle) = settings::start().await;
    Operation::new("settings", start, settings::after(), bundle).await.survives_all(&OF_HOSTS, 1).await;
}

/// provision reaches every host, but one host and the other nodes do not reach each other.
#[tokio::test(start_paused = true)]
async fn install_and_joins_pause_while_nodes_do_not_reach_each_other() {
    install().await.survives_all(&[Fault::CutOff], 5).await;
}

#[tokio::test(start_paused = true)]
async fn upgrade_pauses_while_nodes_do_not_reach_each_other() {
    upgrade().await.survives_all(&[Fault::CutOff], 5).await;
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
