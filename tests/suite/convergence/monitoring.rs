//! The metrics of control planes: their timer is installed and removed, and a run that was killed is completed by the next.

use provision::core::node_paths::{METRICS_PROGRAM, METRICS_SERVICE_FILE, METRICS_TIMER_FILE};
use provision::fake::FakeCluster;

use crate::support::sweep::{KILLS, second_apply_converges};
use crate::support::world::{bundle, converge, inventory, undisturbed};

const TIMER: &str = "provision-node-metrics.timer";

/// The files of the metrics on a host, and whether their timer runs.
fn found(fake: &FakeCluster, name: &str) -> (usize, bool) {
    let world = fake.world();
    let machine = &world.machines[name];
    let files = [METRICS_PROGRAM, METRICS_SERVICE_FILE, METRICS_TIMER_FILE];
    let runs = machine.units.get(TIMER).is_some_and(|unit| unit.active);
    (files.into_iter().filter(|path| machine.has(path)).count(), runs)
}

#[tokio::test(start_paused = true)]
async fn metrics_timer_is_installed_and_removed_after_a_kill_at_any_call() {
    let mut inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    for (on, expected) in [(true, (3, true)), (false, (0, false))] {
        inv.monitoring.node_metrics = Some(on);
        let check = |fake: &FakeCluster, what: &str| {
            for name in ["cp1", "cp2", "cp3"] {
                assert_eq!(found(fake, name), expected, "{what}: {name}");
            }
            assert_eq!(found(fake, "w1"), (0, false), "{what}");
        };
        second_apply_converges(&fake, &inv, &bundle, &KILLS, check).await;
        converge(&fake, &inv, &bundle, 1).await.unwrap();
        check(&fake, "undisturbed");
    }
}
