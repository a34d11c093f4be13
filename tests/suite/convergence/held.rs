//! A skipped worker that is down gets no new pods, and serves again when it has caught up.

use provision::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::certificates::rotation::Wish;

use super::rotation::running_cluster;
use crate::support::objects::token_pod;
use crate::support::operator::{Command, Operator, run};
use crate::support::world::{assert_sound, bundle, inventory, plan_ids};

const CREATED: &str = "2026-01-01T00:00:00Z";

fn rotate(until: RotationPhase) -> Command {
    Command::RotateCa(Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads: Workloads::Restart, concurrency: 3 })
}

async fn running() -> (FakeCluster, Inventory) {
    let mut inv = inventory();
    inv.upgrade.soak_s = 0;
    let fake = running_cluster(&inv).await;
    fake.world().pods.insert("web-1".into(), "w1".into());
    (fake, inv)
}

#[tokio::test(start_paused = true)]
async fn worker_that_has_just_stopped_is_cordoned_before_pods_start_again() {
    for name in ["rotation", "settings", "reboot"] {
        let (fake, mut inv) = running().await;
        if name == "rotation" {
            fake.world().objects.insert("pods", vec![token_pod("shop/Deployment/web", CREATED)]);
        }
        if name == "settings" {
            inv.kubelet.config.insert("maxPods".into(), 97.into());
        }
        let (command, starts_pods) = match name {
            "rotation" => (rotate(RotationPhase::Trust), " rollout restart "),
            "settings" => (Command::Apply(bundle(&inv)), " drain "),
            _ => (Command::Reboot("worker"), " drain "),
        };
        // Its node is still Ready.
        fake.world().machines.get_mut("w2").unwrap().dead = true;
        fake.world().returned.insert("w2".into());
        let skipping = Operator { skip_unreachable: true, ..Operator::default() };
        skipping.run(&fake, &inv, &command).await.unwrap_or_else(|e| panic!("{name}: {}", e.report()));
        let log = fake.world().log.clone();
        let first = |words: &str| log.iter().position(|line| line.contains(words));
        assert!(first(": cordon w2 ").is_some_and(|held| Some(held) < first(starts_pods)), "{name}");

        fake.world().machines.get_mut("w2").unwrap().dead = false;
        run(&fake, &inv, &Command::Apply(bundle(&inv))).await.unwrap_or_else(|e| panic!("{name}: {}", e.report()));
        assert!(fake.world().nodes.values().all(|node| !node.unschedulable && node.marks.is_empty()), "{name}");
        if name == "rotation" {
            run(&fake, &inv, &rotate(RotationPhase::Drop)).await.unwrap();
        }
        assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), [""; 0], "{name}");
        assert_sound(&fake, name);
    }
}

#[tokio::test(start_paused = true)]
async fn hint_for_pods_that_did_not_restart_does_not_repeat_the_option() {
    let (fake, inv) = running().await;
    fake.world().objects.insert("pods", vec![token_pod("shop/Pod/bare", CREATED)]);
    let said = run(&fake, &inv, &rotate(RotationPhase::Trust)).await.unwrap_err().report();
    assert!(said.contains("kubectl get pods -A -o wide") && !said.contains("--workloads restart"), "{said}");
}
