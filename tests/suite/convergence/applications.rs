//! What served before a turn serves after it.

use std::sync::Arc;

use provision::core::error::Kind;
use provision::fake::{FakeCluster, Fault};
use serde_json::json;

use super::forecast::{DEAD_WEBHOOK, set_spec, with_web};
use super::upgrade::{assert_upgraded, before};
use crate::support::operator::{Command, Operator, Shown, run};
use crate::support::sweep::{Faulted, Sweep};
use crate::support::world::{apply_once, assert_sound, bundle, copy};

/// The API refuses new pods, and no forecast shows it.
fn refuse_unforeseen(fake: &FakeCluster) {
    let mut world = fake.world();
    world.applications.refusal = Some(DEAD_WEBHOOK.into());
    world.applications.passes_dry_runs = true;

    let event = json!({
        "metadata": { "namespace": "default" }, "type": "Warning", "involvedObject": { "name": "web-h" },
        "reason": "FailedCreate", "message": "failed calling webhook",
    });
    world.objects.insert("events", vec![event]);
}

fn evicted(fake: &FakeCluster) -> Vec<String> {
    fake.world().applications.evictions.keys().cloned().collect()
}

#[tokio::test(start_paused = true)]
async fn upgrade_stops_after_the_canary_until_its_application_is_back() {
    let (fake, inv, bundle) = before().await;
    refuse_unforeseen(&fake);
    for _ in 0..2 {
        let report = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
        assert!(report.contains("default/deployment/web has 4 of 5 pods ready after the turn of w1"), "{report}");
        assert!(report.contains("last event: FailedCreate: failed calling webhook"), "{report}");
        assert_eq!(evicted(&fake), ["web-1"]);
        assert_eq!(fake.world().kubelet_version("w1"), "v1.36.3", "the node is not the cause");
    }

    fake.world().applications.refusal = None;
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_upgraded(&fake, "after the repair");
}

#[tokio::test(start_paused = true)]
async fn worker_is_rolled_back_when_an_application_fails_only_there() {
    let (fake, inv, bundle) = before().await;
    {
        let mut world = fake.world();
        world.pods.retain(|_, node| node == "w1");
        world.nodes.get_mut("w1").unwrap().labels.insert("kubernetes.io/hostname".into(), "w1".into());
        set_spec(&mut world, json!({ "nodeSelector": { "kubernetes.io/hostname": "w1" } }));
        world.applications.failing_kubelet = Some("v1.36.3".into());
    }

    let report = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(report.contains("web has 0 of 1") && report.contains("w1 was rolled back to v1.36.2"), "{report}");
    assert!(fake.world().nodes.values().all(|node| node.marks.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn settings_reboots_and_removals_stop_at_a_missing_application_and_so_does_the_next_command() {
    let (start, inv) = with_web().await;
    start.world().pods.insert("web-3".into(), "w2".into());
    refuse_unforeseen(&start);
    let mut changed = inv.clone();
    changed.kubelet.config.insert("maxPods".into(), 97.into());

    let removal = Command::Leave(vec!["w1".into()], None, bundle(&inv));
    for (own, command) in [(&changed, Command::Apply(bundle(&inv))), (&inv, Command::Reboot("worker")), (&inv, removal)]
    {
        let fake = copy(&start);
        for command in [command, Command::Reboot("w2")] {
            let error = run(&fake, own, &command).await.unwrap_err();
            let report = error.report();
            let names_it =
                report.contains("web needs 2 other ready pods, and has 1") || report.contains("web has 2 of 3");
            assert!(error.kind() == Kind::Failed && names_it && report.contains("last event"), "{report}");
            assert_eq!(evicted(&fake), ["web-1"]);
            assert!(!fake.world().nodes["w1"].unschedulable);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn application_that_is_scaled_deleted_exempt_or_forgotten_blocks_nothing() {
    let (start, inv) = with_web().await;
    start.world().pods.insert("web-3".into(), "w2".into());
    refuse_unforeseen(&start);
    start.world().applications.min_available.insert("web".into(), 0);
    run(&start, &inv, &Command::Reboot("w1")).await.unwrap_err();

    for way in ["scaled", "deleted", "exempt", "forgotten"] {
        let (fake, mut inv) = (copy(&start), inv.clone());
        match way {
            "scaled" => fake.world().pods.retain(|pod, _| pod == "web-3"),
            "deleted" => fake.world().pods.clear(),
            "exempt" => inv.upgrade.exempt = vec!["default/deployment/web".into()],
            _ => drop(fake.world().nodes.get_mut("w1").unwrap().marks.remove("disturbed")),
        }
        run(&fake, &inv, &Command::Reboot("w1")).await.unwrap_or_else(|error| panic!("{way}: {}", error.report()));
        assert!(fake.world().nodes["w1"].marks.is_empty(), "{way}");
    }
}

#[tokio::test(start_paused = true)]
async fn jobs_and_applications_that_were_broken_before_block_nothing() {
    let (fake, inv) = with_web().await;
    {
        let mut world = fake.world();
        set_spec(&mut world, json!({ "restartPolicy": "Never" }));
        world.applications.owners.insert("web".into(), "batch/v1/Job".into());
        world.applications.workloads.insert("web".into(), json!({ "backoffLimit": 6 }));
        let unpulled = json!({ "containerStatuses": [{ "state": { "waiting": { "reason": "ImagePullBackOff" } } }] });
        world.applications.statuses.extend(["web-1", "web-2"].map(|pod| (pod.into(), unpulled.clone())));
        world.pods.insert("broken-1".into(), "w1".into());
        world.applications.unready.insert("broken-1".into());
        world.applications.refusal = Some(DEAD_WEBHOOK.into());
        world.objects.insert("pods", vec![crate::support::objects::token_pod("kube-system/DaemonSet/agent", "")]);
    }
    run(&fake, &inv, &Command::Reboot("w1")).await.unwrap();
    assert_eq!(evicted(&fake).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn webhook_that_dies_after_the_plan_stops_the_run_before_the_drain() {
    let (fake, inv) = with_web().await;
    let same = fake.clone();
    let shown = Shown::after_plan(move || same.world().applications.refusal = Some(DEAD_WEBHOOK.into()));

    let operator = Operator { shown: Arc::new(shown), ..Operator::default() };
    let report = operator.run(&fake, &inv, &Command::Reboot("w1")).await.unwrap_err().report();
    assert!(report.contains("w1 is not drained") && report.contains("failed calling webhook"), "{report}");
    assert!(evicted(&fake).is_empty());
    assert!(fake.world().nodes.values().all(|node| !node.unschedulable && node.marks.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn pod_that_tolerates_the_cordon_does_not_fail_the_drain() {
    let (fake, inv) = with_web().await;
    let spec = json!({ "nodeSelector": { "kubernetes.io/hostname": "w1" }, "tolerations": [{ "operator": "Exists" }] });
    set_spec(&mut fake.world(), spec);

    run(&fake, &inv, &Command::Reboot("w1")).await.unwrap();
    assert_eq!(evicted(&fake), ["web-1", "web-2"]);
    assert!(!fake.world().nodes["w1"].unschedulable);
}

#[tokio::test(start_paused = true)]
async fn killed_run_does_not_forget_the_applications_of_its_turn() {
    let (start, inv) = with_web().await;
    start.world().pods.insert("web-3".into(), "w2".into());
    start.world().applications.min_available.insert("web".into(), 1);
    let reboot = async |fake: &FakeCluster| run(fake, &inv, &Command::Reboot("worker")).await;
    let sweep = Sweep::new("reboot with applications", &start, &[Fault::KillAfterEffect], &reboot).await;

    let log = sweep.reference.world().log.clone();
    let at = |words: &str| log.iter().position(|line| line.contains(words)).unwrap();
    let turn = at("drain w1 evict")..at("end the turn of w1");
    let mut sweep = sweep.only(|call| turn.contains(&call.logged)).unsampled();
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        fake.world().applications.unready.insert("web-1".into());
        let report = reboot(&fake).await.unwrap_err().report();
        assert!(report.contains("web has 2 of 3 pods ready after the turn of w1"), "{what}: {report}");
        assert_eq!(evicted(&fake), ["web-1", "web-2"], "{what}");
        assert_sound(&fake, &what);
    }
}

#[tokio::test(start_paused = true)]
async fn annotations_of_another_node_do_not_excuse_missing_pods() {
    let (fake, inv) = with_web().await;
    refuse_unforeseen(&fake);
    fake.world().applications.min_available.insert("web".into(), 0);
    let application = json!({ "namespace": "default", "kind": "Deployment", "name": "web", "api_version": "apps/v1" });
    let record = json!([{ "application": application, "ready": 2, "here": 2 }]).to_string();
    fake.world().nodes.get_mut("w2").unwrap().marks =
        [("cordoned-by".into(), "upgrade".into()), ("disturbed".into(), record)].into();

    let report = run(&fake, &inv, &Command::Reboot("w1")).await.unwrap_err().report();
    assert!(report.contains("web has 0 of 2 pods ready"), "{report}");
}

#[tokio::test(start_paused = true)]
async fn connection_that_is_lost_during_the_forecast_of_a_drain_keeps_the_cordon() {
    let (start, inv) = with_web().await;
    let reboot = async |fake: &FakeCluster| run(fake, &inv, &Command::Reboot("w1")).await;
    let sweep = Sweep::new("forecast of a drain", &start, &[Fault::DropBefore], reboot).await;

    let drain = sweep.reference.world().log.iter().position(|line| line.contains("drain w1 evict"));
    let mut sweep = sweep.only(|call| Some(call.logged) == drain).unsampled();
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        assert_sound(&fake, &what);
        assert_eq!(fake.world().log.iter().filter(|line| line.contains("uncordon w1")).count(), 1, "{what}");
    }
}
