//! A recovery and a restore are killed at each point. No command may then lose the newest data.

use provision::core::node_paths::RESTORING;
use provision::fake::FakeCluster;

use super::Case;
use crate::convergence::recovery::{STACKED, status};
use crate::support::operator::{Command, run};
use crate::support::sweep::{Faulted, KILLS, Sweep};
use crate::support::world::{bundle, copy, fresh, sampled, snapshot};

/// The data of the first member that has some, without the name of that member.
fn data(fake: &FakeCluster) -> Option<String> {
    let world = fake.world();
    let text =
        world.machines.values().filter(|machine| !machine.dead).map(|m| m.text(STACKED)).find(|t| !t.is_empty())?;
    text.rsplit('\n').next().map(|data| data.chars().take(40).collect())
}

/// Whether the command has cleared a control plane, and has not yet handed the cluster over to `apply`.
fn has_begun(fake: &FakeCluster) -> bool {
    let world = fake.world();
    let is_cleared = world.log.iter().any(|line| line.contains("before-restore-") && line.contains(": clear"));
    is_cleared && (!world.cluster_up() || world.machines.values().any(|machine| machine.has(RESTORING)))
}

/// Runs the command that `status` recommends, and checks that the cluster has this data then.
async fn follow_status(case: &Case, fake: &FakeCluster, own: &str, wanted: &Option<String>, what: &str) {
    let status = status(fake, &case.inv).await;
    let advice = status.outage.map(|outage| outage.next).into_iter().chain(status.unfinished).collect::<String>();
    if !advice.is_empty() {
        assert!(advice.contains(&format!("`provision {own}")), "{what}: {advice}");
        run(fake, &case.inv, &case.command).await.unwrap_or_else(|error| panic!("{what}: {}", error.report()));
    }
    assert!(fake.world().cluster_up(), "{what}: {advice}");
    assert_eq!(&data(fake), wanted, "{what}");
}

async fn every_command_keeps_the_data(case: Case, own: &str) {
    let command = async |fake: &FakeCluster| run(fake, &case.inv, &case.command).await;
    let sweep = Sweep::new(&format!("{own}, then every command"), &case.fake, &KILLS, command).await;
    let wanted = data(&sweep.reference);
    assert!(wanted.is_some());

    // Only the calls to the first control plane change where the data is.
    let first = if own == "etcd recover" { "cp2" } else { "cp1" };
    let (mut sweep, others) = (sweep.only(|call| call.host == first).unsampled(), case.every_command().await);
    let mut tried = 0;
    while let Some(Faulted { fake: killed, what, .. }) = sweep.next_fault().await {
        if !has_begun(&killed) {
            continue;
        }
        tried += 1;
        // The lease expires.
        killed.world().seconds += 400;

        // All pairs of a kill and a command take minutes, so they are sampled like the calls of other tests.
        let count = others.len() as u64;
        let pairs = sampled(0..tried * count).filter(|pair| pair / count + 1 == tried);
        for (words, other) in pairs.map(|pair| &others[(pair % count) as usize]).filter(|(words, _)| *words != own) {
            let fake = copy(&killed);
            let _ = run(&fake, &case.inv, other).await;
            if snapshot(&fake) != snapshot(&killed) {
                follow_status(&case, &fake, own, &wanted, &format!("{what}, then {words}")).await;
            }
        }
        follow_status(&case, &killed, own, &wanted, &what).await;
    }
    assert!(tried > 5, "only {tried} kills came after the clearing");
}

/// The lost control planes are replaced by new hosts, so that each command reaches its plan.
fn with_new_hosts(case: &Case, names: &[&str]) {
    let new = fresh(&case.inv, &bundle(&case.inv));
    for name in names {
        let mut world = case.fake.world();
        world.machines.insert((*name).into(), new.world().machines[*name].clone());
        world.dead.remove(*name);
        world.needed_images.remove(*name);
    }
}

#[tokio::test(start_paused = true)]
async fn no_command_loses_the_data_of_a_killed_recovery() {
    let case = Case::new("recovery").await;
    with_new_hosts(&case, &["cp1", "cp3"]);
    every_command_keeps_the_data(case, "etcd recover").await;
}

#[tokio::test(start_paused = true)]
async fn no_command_loses_the_data_of_a_killed_restore() {
    let mut case = Case::new("restore").await;
    with_new_hosts(&case, &["cp2", "cp3"]);
    case.command = Command::Restore(case.dir.path().join("backup.tar"), false, bundle(&case.inv));
    every_command_keeps_the_data(case, "etcd restore").await;
}
