//! No drain takes an application's last replica or its quorum.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use provision::cluster::drain::forecast::{Cause, Outcome};
use provision::core::error::Kind;
use provision::fake::{FakeCluster, Fault, World};
use provision::inventory::{Inventory, Share, Unfinished};
use serde_json::{Value, json};

use super::forecast::{DEAD_WEBHOOK, forecast, set_spec, with_web};
use super::upgrade::{assert_at, at, before};
use crate::support::operator::{Command, Operator, last_shown, run};
use crate::support::sweep::{Faulted, Sweep};
use crate::support::world::{apply_once, assert_sound, bundle, copy, undisturbed};

pub const STATEFUL_SET: &str = "apps/v1/StatefulSet";

pub fn place(world: &mut World, pods: &[(&str, &str)]) {
    world.pods.extend(pods.iter().map(|(pod, node)| ((*pod).to_owned(), (*node).to_owned())));
}

/// Gives the nodes the label that [`only_on`] selects.
pub fn label_nodes(world: &mut World) {
    for (name, node) in &mut world.nodes {
        node.labels.insert("kubernetes.io/hostname".into(), name.clone());
    }
}

pub fn only_on(node: &str) -> Value {
    json!({ "nodeSelector": { "kubernetes.io/hostname": node } })
}

fn fewest_ready(fake: &FakeCluster, application: &str) -> usize {
    fake.world().applications.fewest_ready[application]
}

/// The only replica web-1 on the first of two workers. A new pod needs some time.
async fn with_one_replica() -> (FakeCluster, Inventory) {
    let (fake, mut inv) = with_web().await;
    inv.upgrade.gate_timeout_s = 60;
    fake.world().pods.remove("web-2");
    fake.world().applications.start_s = 20;
    (fake, inv)
}

#[tokio::test(start_paused = true)]
async fn applications_without_budgets_keep_their_floor_in_an_upgrade() {
    let (fake, mut inv, bundle) = before().await;
    (inv.upgrade.gate_timeout_s, inv.upgrade.drain.timeout_s) = (60, 60);
    {
        let mut world = fake.world();
        world.pods.clear();
        place(&mut world, &[("pair-1", "w2"), ("pair-2", "w3"), ("single-1", "w1")]);
        place(&mut world, &[("quorum-0", "w1"), ("quorum-1", "w2"), ("quorum-2", "w2")]);
        world.pods.extend((0..8).map(|number| (format!("large-{number}"), "w1".into())));
        world.applications.owners.insert("quorum".into(), STATEFUL_SET.into());
        world.applications.start_s = 30;
    }

    let result = apply_once(&fake, &inv, &bundle).await;
    let shown = last_shown(&result);
    assert!(shown.contains("4 applications moved, and all are back; none was seen without a ready pod"), "{shown}");
    assert!(shown.contains("Pods by fate: moves 14"), "{shown}");
    assert_at(&fake, "v1.36.3", "floor");
    assert_eq!(["pair", "single", "quorum", "large"].map(|name| fewest_ready(&fake, name)), [1, 1, 2, 6]);
}

#[tokio::test(start_paused = true)]
async fn new_pod_first_opens_the_budget_of_one_replica() {
    let (fake, mut inv, bundle) = before().await;
    (inv.upgrade.gate_timeout_s, inv.upgrade.drain.timeout_s) = (60, 60);
    place(&mut fake.world(), &[("single-1", "w1")]);
    fake.world().applications.min_available.insert("single".into(), 1);

    let mut without = inv.clone();
    without.upgrade.drain.surge = Some(false);
    assert_eq!(apply_once(&fake, &without, &bundle).await.unwrap_err().kind(), Kind::Refused);

    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(fewest_ready(&fake, "single"), 1);
}

#[tokio::test(start_paused = true)]
async fn one_replica_that_allows_no_second_pod_pauses_as_announced_and_the_last_line_says_so() {
    type Setup = fn(&mut World, &mut Inventory);
    let cases: [(Setup, &str); 5] = [
        (|_, inv| inv.upgrade.drain.surge = Some(false), "upgrade.drain.surge is false"),
        (
            |world, _| {
                _ = world.applications.workloads.insert("web".into(), json!({ "strategy": { "type": "Recreate" } }))
            },
            "its strategy",
        ),
        (
            |world, _| set_spec(world, json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": "a" } }] })),
            "its volume",
        ),
        (|world, _| set_spec(world, json!({ "hostNetwork": true })), "its host ports"),
        (|world, _| _ = world.applications.owners.insert("web".into(), STATEFUL_SET.into()), "only a Deployment"),
    ];
    let (start, inv) = with_one_replica().await;

    for (setup, why) in cases {
        let (fake, mut inv) = (copy(&start), inv.clone());
        setup(&mut fake.world(), &mut inv);
        let operator = Operator::default();
        operator.run(&fake, &inv, &Command::Reboot("w1")).await.unwrap();

        let text = operator.text();
        assert!(text.contains(&format!("web on w1 pauses: it has one replica, and {why}")), "{text}");
        let last = text.lines().last().unwrap();
        assert!(last.starts_with("1 application moved, and it is back; without a ready pod: default/"), "{text}");
        assert!(!fake.world().log.iter().any(|line| line.contains("ReplicaSet")), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn old_pod_stays_and_returns_to_its_replica_set_when_its_successor_does_not_start() {
    let (fake, mut inv) = with_one_replica().await;
    inv.upgrade.drain.timeout_s = 10;
    fake.world().applications.refusal = Some(DEAD_WEBHOOK.into());
    fake.world().applications.passes_dry_runs = true;

    let report = run(&fake, &inv, &Command::Reboot("w1")).await.unwrap_err().report();
    assert!(
        report.contains("w1 is not empty") && report.contains("web needs 1 other ready pods, and has 0"),
        "{report}"
    );
    assert!(fake.world().log.iter().any(|line| line.ends_with("return default/web-1 to its ReplicaSet")));
    assert!(fake.world().applications.released.is_empty() && fake.world().pods["web-1"] == "w1");
    assert!(fake.world().nodes.values().all(|node| !node.unschedulable && node.marks.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn start_of_a_successor_does_not_wait_for_the_evictions_of_other_pods() {
    let (fake, inv) = with_one_replica().await;
    place(&mut fake.world(), &[("pair-1", "w1"), ("pair-2", "w2")]);
    fake.world().endless = Some("evict default/pair-1");

    let report = run(&fake, &inv, &Command::Reboot("w1")).await.unwrap_err().report();

    assert!(report.contains("w1 is not empty"), "{report}");
    let world = fake.world();
    assert!(world.log.iter().any(|line| line.contains("release default/web-1")), "{:#?}", world.log);
    assert!(world.applications.released.is_empty() && world.applications.fewest_ready.get("web") != Some(&0));
}

#[tokio::test(start_paused = true)]
async fn pod_that_a_killed_run_has_released_is_cleaned_up_by_the_next_command() {
    let (start, inv) = with_one_replica().await;
    let reboot = async |fake: &FakeCluster| run(fake, &inv, &Command::Reboot("w1")).await;

    for command in [Command::Reboot("w1"), Command::Apply(bundle(&inv))] {
        let sweep = Sweep::new("new pod first", &start, &[Fault::KillAfterEffect], &reboot).await;
        let release =
            sweep.reference.world().log.iter().position(|line| line.contains("release default/web-1")).unwrap();
        let mut sweep = sweep.only(|call| (release..=release + 1).contains(&call.logged)).unsampled();

        let mut left_released = 0;
        while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
            left_released += fake.world().applications.released.len();
            run(&fake, &inv, &command).await.unwrap_or_else(|error| panic!("{what}: {}", error.report()));

            let applications = fake.world().applications.clone();
            assert!(applications.released.is_empty() && applications.fewest_ready.get("web") != Some(&0), "{what}");
            assert_sound(&fake, &what);
        }
        assert!(left_released > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn stateful_set_with_a_broken_member_loses_no_other_one() {
    let (fake, mut inv, bundle) = before().await;
    {
        let mut world = fake.world();
        place(&mut world, &[("db-0", "w2"), ("db-1", "w1"), ("db-2", "w3")]);
        world.applications.owners.insert("db".into(), STATEFUL_SET.into());
        world.applications.unready.insert("db-0".into());
        let crashing = json!({ "containerStatuses": [{ "state": { "waiting": { "reason": "CrashLoopBackOff" } } }] });
        world.applications.statuses.insert("db-0".into(), crashing);
    }

    let refusal = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert!(
        refusal.kind() == Kind::Refused && refusal.report().contains("it has 2 of 3 pods ready"),
        "{}",
        refusal.report()
    );

    // A member that only is not ready may be starting, so the drain decides.
    fake.world().applications.statuses.clear();
    let report = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(report.contains("default/statefulset/db needs 2 other ready pods, and has 1"), "{report}");
    assert!(!fake.world().applications.fewest_ready.contains_key("db"));

    inv.upgrade.exempt = vec!["default/statefulset/db".into()];
    apply_once(&fake, &inv, &bundle).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn every_denial_keeps_the_cordon_until_the_time_limit_and_only_then_force_deletes() {
    let (start, mut inv) = with_web().await;
    inv.upgrade.drain.timeout_s = 30;
    start.world().stuck.insert("web-1".into());
    start.world().applications.denial = Some("Error from server (Forbidden): its operator moves this pod".into());

    let fake = copy(&start);
    let report = run(&fake, &inv, &Command::Reboot("w1")).await.unwrap_err().report();
    assert!(report.contains("after 30 s") && report.contains("its operator moves this pod"), "{report}");
    assert!(fake.world().log.iter().filter(|line| line.contains("drain w1 evict default/web-1")).count() >= 10);

    inv.upgrade.drain.unfinished = Unfinished::Force;
    run(&start, &inv, &Command::Reboot("w1")).await.unwrap();
    assert!(start.world().log.iter().any(|line| line.contains("drain w1 delete default/web-1")));
}

#[tokio::test(start_paused = true)]
async fn time_limits_measure_the_lack_of_progress_and_grow_with_the_declared_start() {
    let (start, mut inv) = with_web().await;
    (inv.upgrade.gate_timeout_s, inv.upgrade.drain.timeout_s) = (20, 20);
    start.world().pods.extend((3..7).map(|number| (format!("web-{number}"), "w1".into())));
    start.world().applications.min_available.insert("web".into(), 5);

    // Each start is within the limit, and the six together are not.
    let fake = copy(&start);
    fake.world().applications.start_s = 15;
    inv.upgrade.drain.timeout_s = 8;
    run(&fake, &inv, &Command::Reboot("w1")).await.unwrap();

    start.world().applications.start_s = 200;
    assert!(run(&copy(&start), &inv, &Command::Reboot("w1")).await.unwrap_err().report().contains("w1 is not empty"));

    let probe = json!({ "periodSeconds": 10, "failureThreshold": 30 });
    set_spec(&mut start.world(), json!({ "containers": [{ "imagePullPolicy": "Always", "startupProbe": probe }] }));
    run(&start, &inv, &Command::Reboot("w1")).await.unwrap();
    assert_eq!(fewest_ready(&start, "web"), 5);
}

#[tokio::test(start_paused = true)]
async fn worker_is_not_rolled_back_for_a_pod_that_runs_and_is_not_ready() {
    let (fake, inv, bundle) = before().await;
    {
        let mut world = fake.world();
        world.pods.retain(|_, node| node == "w1");
        label_nodes(&mut world);
        set_spec(&mut world, only_on("w1"));
        world.applications.failing_kubelet = Some("v1.36.3".into());
        world
            .applications
            .statuses
            .insert("web-1".into(), json!({ "containerStatuses": [{ "state": { "running": {} } }] }));
    }

    let report = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(report.contains("web has 0 of 1") && !report.contains("rolled back"), "{report}");
    assert_eq!(fake.world().kubelet_version("w1"), "v1.36.3");
}

#[tokio::test(start_paused = true)]
async fn forecast_counts_the_pods_that_an_earlier_wave_has_moved_and_replicas_that_avoid_each_other() {
    let (fake, inv) = with_web().await;
    fake.world().pods.insert("web-2".into(), "w2".into());
    let term = json!({ "topologyKey": "kubernetes.io/hostname", "labelSelector": { "matchLabels": { "app": "web" } } });
    let affinity = json!({ "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": [term] } });
    set_spec(&mut fake.world(), json!({ "affinity": affinity }));

    let risks = forecast(&fake, &inv, &Command::Reboot("worker")).await.risks;
    assert!(
        risks.len() == 1 && risks[0].outcome == Outcome::Shrinks && risks[0].cause == Cause::Placement,
        "{risks:?}"
    );

    // Both pods fit on w2, but only one fits on the smaller space that w1 has beside a pod which stays there.
    let requests = |cpu: &str| json!([{ "imagePullPolicy": "Always", "resources": { "requests": { "cpu": cpu } } }]);
    {
        let mut world = fake.world();
        set_spec(&mut world, json!({ "containers": requests("1500m") }));
        place(&mut world, &[("agent-1", "w1")]);
        world.applications.owners.insert("agent".into(), "apps/v1/DaemonSet".into());
        world.applications.specs.insert("agent".into(), json!({ "containers": requests("2") }));
    }
    let risks = forecast(&fake, &inv, &Command::Reboot("worker")).await.risks;
    assert!(risks.len() == 1 && risks[0].cause == Cause::Capacity && risks[0].nodes.contains("w2"), "{risks:?}");
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Shape {
    Deployment,
    WithBudget,
    StatefulSet,
    /// Each member can only run on its node.
    LocalMembers,
}

#[derive(Debug)]
struct Application {
    shape: Shape,
    /// The number of the worker of each replica.
    workers: Vec<u8>,
}

impl Application {
    fn create(&self, world: &mut World, name: &str) {
        for (number, worker) in self.workers.iter().enumerate() {
            let (pod, node) = (format!("{name}-{number}"), format!("w{worker}"));
            if self.shape == Shape::LocalMembers {
                world.applications.specs.insert(pod.clone(), only_on(&node));
            }
            world.pods.insert(pod, node);
        }

        match self.shape {
            Shape::Deployment => {}
            Shape::WithBudget => _ = world.applications.min_available.insert(name.into(), self.floor()),
            Shape::StatefulSet | Shape::LocalMembers => {
                _ = world.applications.owners.insert(name.into(), STATEFUL_SET.into())
            }
        }
    }

    fn floor(&self) -> usize {
        let replicas = self.workers.len();
        let on = |worker: u8| self.workers.iter().filter(|own| **own == worker).count();
        match self.shape {
            Shape::Deployment | Shape::WithBudget => (replicas - (replicas / 4).max(1)).max(1),
            Shape::StatefulSet => replicas - 1,
            Shape::LocalMembers => replicas - (1..=4).map(on).max().unwrap(),
        }
    }
}

fn application() -> impl Strategy<Value = Application> {
    let shapes = vec![Shape::Deployment, Shape::WithBudget, Shape::StatefulSet, Shape::LocalMembers];
    let replicas = prop_oneof![4 => prop::collection::vec(1u8..=4, 1..=4), 1 => prop::collection::vec(1u8..=4, 8..=9)];
    (prop::sample::select(shapes), replicas).prop_map(|(shape, workers)| Application { shape, workers })
}

/// Reboots four workers. Each run but the last is killed after its number of calls.
async fn reboot_with_kills(applications: &[Application], wave: u32, start_s: u64, kills: &[u64]) -> Result<(), String> {
    static INSTALLED: tokio::sync::OnceCell<FakeCluster> = tokio::sync::OnceCell::const_new();
    let mut inv = at("1.36.2");
    let fake = copy(INSTALLED.get_or_init(async || undisturbed(&inv, &bundle(&inv)).await).await);

    (inv.upgrade.gate_timeout_s, inv.upgrade.drain.timeout_s) = (120, 120);
    inv.upgrade.max_unavailable = Share::Count(wave);
    {
        let mut world = fake.world();
        label_nodes(&mut world);
        (world.most_away, world.applications.start_s) = (wave as usize, start_s);
        for (number, application) in applications.iter().enumerate() {
            application.create(&mut world, &format!("a{number}"));
        }
    }

    for calls in kills {
        let call = fake.world().calls + calls;
        fake.world().faults.insert(call, Fault::KillAfterEffect);
        let result = run(&fake, &inv, &Command::Reboot("worker")).await;
        if fake.world().faults.remove(&call).is_some() {
            result.map_err(|error| error.report())?;
        }
    }
    run(&fake, &inv, &Command::Reboot("worker")).await.map_err(|error| error.report())?;

    let world = fake.world();
    for (number, application) in applications.iter().enumerate() {
        let fewest = world.applications.fewest_ready[&format!("a{number}")];
        if fewest < application.floor() {
            return Err(format!("a{number} had {fewest} ready pods: {:#?}", world.log));
        }
    }
    let is_clean = world.applications.released.is_empty() && world.nodes.values().all(|node| node.marks.is_empty());
    if is_clean && world.violations.is_empty() {
        Ok(())
    } else {
        Err(format!("{:?} {:?}", world.violations, world.nodes))
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: std::env::var("PROPTEST_CASES").map_or(32, |cases| cases.parse().unwrap()),
        max_shrink_iters: 40,
        rng_seed: RngSeed::Fixed(std::env::var("PROPTEST_RNG_SEED").map_or(4, |seed| seed.parse().unwrap())),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]
    #[test]
    fn floor_holds_and_the_drains_end_on_random_clusters_with_waves_and_kills(
        applications in prop::collection::vec(application(), 1..=4),
        wave in 1u32..=3,
        start_s in 0u64..30,
        kills in prop::collection::vec(30u64..350, 0..=2),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        let result = runtime.block_on(reboot_with_kills(&applications, wave, start_s, &kills));
        prop_assert!(result.is_ok(), "{}", result.unwrap_err());
    }
}
