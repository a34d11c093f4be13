//! Another node or another replica fails during a drain.

use std::sync::Arc;
use std::time::Duration;

use provision::core::error::{Error, Kind};
use provision::fake::{FakeCluster, World};
use provision::inventory::Inventory;
use serde_json::json;
use tokio::time::Instant;

use super::forecast::with_web;
use super::upgrade::{to_be_upgraded, with_two_workers};
use crate::support::operator::{Command, Operator, Shown};
use crate::support::world::{assert_sound, bundle, copy};

const DRAIN: Command = Command::Drain("w1", "repair");

/// Two replicas on w1, whose successors start slowly.
async fn slow_to_start() -> (FakeCluster, Inventory) {
    let (fake, mut inv) = with_web().await;
    inv.upgrade.gate_timeout_s = 300;
    fake.world().applications.start_s = 100_000;
    (fake, inv)
}

/// Runs a command that must fail soon after `failure`, which happens after the first eviction.
async fn failed_by(fake: &FakeCluster, inv: &Inventory, command: &Command, failure: fn(&mut World)) -> (Error, String) {
    let operator = Operator::default();
    let fail = async {
        while fake.world().applications.evictions.is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        failure(&mut fake.world());
        Instant::now()
    };

    let (result, failed) = tokio::join!(operator.run(fake, inv, command), fail);
    let error = result.unwrap_err();
    assert!(failed.elapsed() < Duration::from_secs(30), "{:?}: {}", failed.elapsed(), error.report());
    assert!(!fake.world().nodes["w1"].unschedulable, "{}", error.report());
    (error, operator.text())
}

#[tokio::test(start_paused = true)]
async fn drain_is_taken_back_at_once_when_another_node_is_lost() {
    let (start, inv) = slow_to_start().await;

    for command in [DRAIN, Command::Reboot("w1"), Command::Leave(vec!["w1".into()], None, bundle(&inv))] {
        let fake = copy(&start);
        let (error, _) = failed_by(&fake, &inv, &command, |world| world.die("w2")).await;

        let report = error.report();
        assert!(report.contains("the drain of w1 is taken back: w2 is not Ready"), "{report}");
        assert!(
            report.contains("`provision node remove w2`") && !report.contains("repair the application"),
            "{report}"
        );
        assert_eq!(fake.world().applications.evictions["web-1"], 2, "the successor on w2 is not replaced");

        fake.world().revive("w2");
        fake.world().applications.start_s = 0;
        fake.world().applications.ready_at.clear();
        Operator::default().run(&fake, &inv, &command).await.unwrap_or_else(|error| panic!("{}", error.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn last_wait_of_a_drain_notices_a_lost_node_and_reports_its_applications_since_its_last_heartbeat() {
    let (fake, inv) = slow_to_start().await;
    {
        let mut world = fake.world();
        world.pods.insert("other-1".into(), "w2".into());
        world.applications.min_available.insert("web".into(), 0);

        let renewed = chrono::Utc::now() - chrono::TimeDelta::seconds(50);
        let lease =
            json!({ "metadata": { "namespace": "kube-node-lease", "name": "w2" }, "spec": { "renewTime": renewed } });
        world.objects.insert("leases", vec![lease]);
    }
    tokio::time::sleep(Duration::from_secs(100)).await;

    let (error, text) = failed_by(&fake, &inv, &DRAIN, |world| world.die("w2")).await;

    assert!(error.report().contains("w2 is not Ready"), "{}", error.report());
    assert!(text.contains("default/deployment/other for at least 5"), "{text}");
    assert!(text.contains("default/deployment/web for at least "), "{text}");
}

#[tokio::test(start_paused = true)]
async fn drain_is_taken_back_when_an_application_is_down_and_only_this_node_could_help() {
    let (fake, inv) = slow_to_start().await;
    fake.world().pods.insert("web-2".into(), "w2".into());

    let (error, _) = failed_by(&fake, &inv, &DRAIN, |world| {
        world.nodes.get_mut("w2").unwrap().unschedulable = true;
        world.pods.values_mut().for_each(String::clear);
    })
    .await;

    assert!(
        error.report().contains("default/deployment/web has no ready pod, and no other node"),
        "{}",
        error.report()
    );
}

#[tokio::test(start_paused = true)]
async fn node_returns_to_service_although_the_lost_node_had_the_webhook_for_its_released_pod() {
    let ((fake, inv), operator) = (slow_to_start().await, Operator::default());
    fake.world().pods.remove("web-2");
    let fail = async {
        while fake.world().applications.released.is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let mut world = fake.world();
        world.die("w2");
        world.applications.update_refusal = Some("Error from server (InternalError): failed calling webhook".into());
    };

    let (result, ()) = tokio::join!(operator.run(&fake, &inv, &DRAIN), fail);

    let (report, log) = (result.unwrap_err().report(), operator.shown.events.log(false));
    assert!(report.contains("w2 is not Ready") && !fake.world().nodes["w1"].unschedulable, "{report}");
    assert!(log.contains("a pod of w1 may stay released"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn run_that_skips_lost_workers_does_not_drain_the_last_one_again() {
    let mut inv = with_two_workers("1.36.3");
    inv.upgrade.drain.timeout_s = 60;
    let (fake, new) = to_be_upgraded(&with_two_workers("1.36.2"), &inv, &[("web-1", "w1"), ("web-2", "w1")]).await;
    fake.world().applications.start_s = 100;
    let operator = Operator { skip_unreachable: true, ..Operator::default() };
    let fail = async {
        while fake.world().applications.evictions.is_empty() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        fake.world().die("w2");
    };

    let apply = Command::Apply(new);
    let (result, ()) = tokio::join!(operator.run(&fake, &inv, &apply), fail);

    let report = result.unwrap_err().report();
    assert!(report.contains("the drain of w1 is taken back") && !fake.world().nodes["w1"].unschedulable, "{report}");
    assert!(!operator.text().contains("Skipped: w2"), "{}", operator.text());
}

#[tokio::test(start_paused = true)]
async fn first_ctrl_c_ends_the_last_wait_of_a_drain() {
    let (fake, inv) = slow_to_start().await;
    fake.world().applications.min_available.insert("web".into(), 0);
    let operator = Operator { shown: Arc::new(Shown::interrupting_at("during repair/w1/out")), ..Operator::default() };

    let begun = Instant::now();
    let error = operator.run(&fake, &inv, &DRAIN).await.unwrap_err();

    assert!(error.kind() == Kind::Interrupted && begun.elapsed() < Duration::from_secs(60), "{}", error.report());
    assert!(!fake.world().nodes["w1"].unschedulable);
    assert_sound(&fake, "Ctrl-C");
}
