//! A drain after the restart of an API server whose clients have no other.

use std::time::Duration;

use provision::core::PhaseId;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use tokio::time::Instant;

use crate::support::operator::{Command, Operator};
use crate::support::world::{INVENTORY, bundle, connect, execute, plan, read, undisturbed};

const WATCHES_RESUME: Duration = Duration::from_secs(90);

/// Three control planes that have run for long, and a pod on `node`.
async fn settled(mode: &str, node: &str) -> (FakeCluster, Inventory) {
    let inv = read(&INVENTORY.replace("mode = \"haproxy\"", &format!("mode = \"{mode}\"")));
    let fake = undisturbed(&inv, &bundle(&inv)).await;

    let mut world = fake.world();
    world.pods.insert("web-1".into(), node.into());
    world.seconds += 1000;
    world.static_pods_probe_s = Some(1);
    drop(world);
    (fake, inv)
}

/// Drains the node, and returns how long that took and what the operator saw.
async fn drain(fake: &FakeCluster, inv: &Inventory, node: &'static str) -> (Duration, String) {
    let (operator, begun) = (Operator::default(), Instant::now());
    operator.run(fake, inv, &Command::Drain(node, "repair")).await.unwrap_or_else(|e| panic!("{}", e.report()));

    assert_ne!(fake.world().pods.values().next().map(String::as_str), Some(node), "the pod has moved");
    (begun.elapsed(), operator.shown.events.log(true))
}

async fn assert_drain_waits(mode: &str, restarted: &str, node: &'static str) {
    let (fake, inv) = settled(mode, node).await;
    fake.world().restart_sole_api_server(restarted);

    let (_, log) = drain(&fake, &inv, node).await;

    assert_eq!(fake.world().violations, Vec::<String>::new());
    assert!(log.contains(&format!("the clients of the API server on {restarted} may not see changes yet")), "{log}");
}

#[tokio::test(start_paused = true)]
async fn worker_is_drained_only_when_each_control_plane_watches_again_in_the_mode_local() {
    assert_drain_waits("local", "cp3", "w1").await;
}

#[tokio::test(start_paused = true)]
async fn control_plane_is_drained_only_when_the_others_watch_again_in_the_mode_local() {
    assert_drain_waits("local", "cp2", "cp3").await;
}

#[tokio::test(start_paused = true)]
async fn worker_is_drained_only_when_the_clients_of_the_first_node_watch_again() {
    assert_drain_waits("first-node", "cp1", "w1").await;
}

#[tokio::test(start_paused = true)]
async fn drain_does_not_wait_for_api_servers_that_have_run_for_long() {
    for mode in ["local", "first-node"] {
        let (fake, inv) = settled(mode, "w1").await;

        let (took, log) = drain(&fake, &inv, "w1").await;

        assert!(took < WATCHES_RESUME && !log.contains("may not see changes"), "{mode}: {took:?}\n{log}");
    }
}

#[tokio::test(start_paused = true)]
async fn control_plane_that_ssh_does_not_reach_counts_as_just_restarted() {
    let (fake, inv) = settled("local", "w1").await;
    let parts = bundle(&inv);
    let mut changed = inv.clone();
    changed.kubelet.config.insert("maxPods".into(), 97.into());

    let hosts = connect(&fake, &inv).await.unwrap();
    let steps = plan(&changed, &parts, &hosts).await.unwrap();
    let mut drain = steps.into_iter().find(|step| step.id.ends_with("/w1/drain")).unwrap();
    // In its own phase, the engine would refuse the turn before the drain begins.
    (drain.phase, drain.needs) = (PhaseId::Snapshot, Vec::new());
    fake.world().dead.insert("cp3".into());

    let begun = Instant::now();
    execute(&inv, hosts, vec![drain]).await.unwrap_or_else(|e| panic!("{}", e.report()));

    assert!((WATCHES_RESUME..2 * WATCHES_RESUME).contains(&begun.elapsed()), "{:?}", begun.elapsed());
    assert!(fake.world().pods.values().all(|node| node != "w1"));
}
