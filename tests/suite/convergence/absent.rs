//! The rotation of the cluster's CA does not cut off a worker that it skips.

use provision::action::{Action, WriteTrust};
use provision::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use provision::core::error::Kind;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::certificates::rotation::Wish;

use super::rotation::{context, running_cluster};
use crate::support::operator::{Command, run};
use crate::support::world::{inventory, machines};

fn rotate(until: RotationPhase) -> Command {
    Command::RotateCa(Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads: Workloads::Restart, concurrency: 3 })
}

/// A cluster whose worker w1 serves, and an inventory that skips it.
async fn with_w1_in_maintenance() -> (FakeCluster, Inventory) {
    let mut inv = inventory();
    let fake = running_cluster(&inv).await;
    inv.skip(&["w1".to_owned()], "maintenance: sshd is broken");
    (fake, inv)
}

async fn assert_refused(fake: &FakeCluster, inv: &Inventory, until: RotationPhase, text: &str) {
    let before = machines(fake);
    let error = run(fake, inv, &rotate(until)).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains(text), "{}", error.report());
    assert!(machines(fake) == before, "{text}");
}

#[tokio::test(start_paused = true)]
async fn rotation_is_refused_without_a_list_of_the_nodes() {
    let (fake, inv) = with_w1_in_maintenance().await;
    fake.world().machines.values_mut().for_each(|machine| machine.remove_below("/usr/local/bin/kubectl"));
    assert_refused(&fake, &inv, RotationPhase::Drop, "no control plane lists the nodes").await;
}

#[tokio::test(start_paused = true)]
async fn switch_is_refused_until_a_skipped_worker_is_drained() {
    let (fake, inv) = with_w1_in_maintenance().await;
    assert_refused(&fake, &inv, RotationPhase::Switch, "the skipped w1 would lose the API").await;
    run(&fake, &inv, &rotate(RotationPhase::Trust)).await.unwrap();
    fake.world().nodes.get_mut("w1").unwrap().unschedulable = true;
    run(&fake, &inv, &rotate(RotationPhase::Switch)).await.unwrap_or_else(|e| panic!("{}", e.report()));
}

#[tokio::test(start_paused = true)]
async fn steps_of_the_rotation_check_the_skipped_workers_again() {
    let (fake, inv) = with_w1_in_maintenance().await;
    run(&fake, &inv, &rotate(RotationPhase::Trust)).await.unwrap();
    let (ctx, before) = (context(&fake, &inv).await, machines(&fake));
    for phase in [RotationPhase::Switch, RotationPhase::Drop] {
        let step = Action::WriteTrust(WriteTrust { ca: ClusterCa::Kubernetes, phase });
        let error = step.spec().execute(&ctx, "cp1", &|_| {}).await.unwrap_err();
        assert!(error.kind() == Kind::Refused && error.report().contains("the skipped w1"), "{}", error.report());
        assert!(machines(&fake) == before, "{phase:?}");
    }
}
