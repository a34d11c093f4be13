//! What Kubernetes would refuse, a drain refuses. What `kubectl drain` completes, it completes.

use std::time::Duration;

use chrono::{TimeDelta, Utc};
use provision::core::error::Kind;
use provision::fake::{FakeCluster, World};
use provision::inventory::{Inventory, Unfinished};
use provision::ops::Request;
use provision::plan::Change;
use serde_json::{Value, json};

use super::floor::{label_nodes, only_on, place};
use super::forecast::{set_spec, with_web};
use super::upgrade::before;
use crate::support::operator::{Command, Operator, run};
use crate::support::world::{apply_once, assert_sound, copy};

const DRAIN: Command = Command::Drain("w1", "repair");
const REBOOT: Command = Command::Reboot("w1");

/// The only replica web-1 on the first of two workers.
async fn one_replica() -> (FakeCluster, Inventory) {
    let (fake, mut inv) = with_web().await;
    inv.upgrade.drain.timeout_s = 60;
    fake.world().pods.remove("web-2");
    label_nodes(&mut fake.world());
    (fake, inv)
}

/// Runs a command that must succeed, and returns its plan, its log and its last lines.
async fn shown_by(fake: &FakeCluster, inv: &Inventory, command: &Command) -> String {
    let operator = Operator::default();
    operator.run(fake, inv, command).await.unwrap_or_else(|error| panic!("{}\n{}", operator.text(), error.report()));
    operator.text() + &operator.shown.events.log(false)
}

fn add_budget(world: &mut World, application: &str, mut spec: Value, [expected, healthy, allowed]: [u32; 3]) {
    spec["selector"] = json!({ "matchLabels": { "app": application } });
    let status = json!({ "expectedPods": expected, "currentHealthy": healthy, "disruptionsAllowed": allowed });
    let budget = json!({ "metadata": { "namespace": "default", "name": application }, "spec": spec, "status": status });
    world.objects.entry("poddisruptionbudgets").or_default().push(budget);
}

fn stop_kubelet(world: &mut World) {
    world.machines.get_mut("w1").unwrap().units.get_mut("kubelet.service").unwrap().active = false;
}

fn in_two_hours() -> Request {
    Request {
        change: Change { window_end: Some(Utc::now() + TimeDelta::hours(2)), ..Change::default() },
        ..Request::default()
    }
}

#[tokio::test(start_paused = true)]
async fn long_limits_of_a_pod_are_the_worst_case_and_do_not_close_the_window() {
    let ((fake, inv), operator) = (one_replica().await, Operator::default());
    let probe = json!({ "periodSeconds": 10, "failureThreshold": 360 });
    let containers = json!([{ "imagePullPolicy": "Always", "startupProbe": probe }]);
    set_spec(&mut fake.world(), json!({ "terminationGracePeriodSeconds": 604_800, "containers": containers }));

    operator.request(&fake, &inv, &DRAIN, &in_two_hours()).await.unwrap_or_else(|error| panic!("{}", error.report()));

    let text = operator.text();
    assert!(text.contains("Worst case: default/web-1 on w1 may take 10140 min to end and to start again"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn awaited_job_counts_in_the_window_up_to_its_deadline_although_a_journal_has_a_short_drain() {
    let ((fake, mut inv), operator) = (one_replica().await, Operator::default());
    inv.upgrade.drain.finish_s = Some(3 * 3600);
    operator.run(&fake, &inv, &REBOOT).await.unwrap();

    for (spec, kind) in [
        (json!({ "restartPolicy": "Never" }), Kind::Paused),
        (json!({ "restartPolicy": "Never", "activeDeadlineSeconds": 60 }), Kind::Failed),
    ] {
        let fake = copy(&fake);
        place(&mut fake.world(), &[("build-1", "w1")]);
        fake.world().bare.insert("build-1".into());
        fake.world().applications.specs.insert("build".into(), spec);

        // No kubelet in memory ends a pod at its deadline.
        let error = operator.request(&fake, &inv, &REBOOT, &in_two_hours()).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{}", error.report());
    }
}

#[tokio::test(start_paused = true)]
async fn leader_leaves_before_its_standby_is_ready_only_where_its_own_rollout_would_end_it() {
    let rolling = |unavailable: u32| json!({ "rollingUpdate": { "maxSurge": 1, "maxUnavailable": unavailable } });
    let running = json!({ "state": { "running": { "startedAt": Utc::now() - TimeDelta::minutes(1) } } });
    let crashing = json!({ "state": { "waiting": { "reason": "CrashLoopBackOff" } } });

    for (replicas, strategy, state, leaves) in [
        (1, rolling(1), &running, true),
        (2, rolling(2), &running, true),
        (2, json!({ "type": "Recreate" }), &running, true),
        (1, rolling(0), &running, false),
        (2, rolling(1), &running, false),
        (1, rolling(1), &crashing, false),
    ] {
        let ((fake, inv), operator) = (one_replica().await, Operator::default());
        {
            let mut world = fake.world();
            world.pods.extend((replicas == 2).then(|| ("web-2".into(), "w2".into())));
            world.applications.leaders.insert("web".into(), json!({ "containerStatuses": [state] }));
            world.applications.workloads.insert("web".into(), json!({ "strategy": strategy }));
        }

        let result = operator.run(&fake, &inv, &DRAIN).await;
        let text = operator.text() + &operator.shown.events.log(false);
        assert_eq!(result.is_ok(), leaves, "{strategy} {state}: {text}");
        assert_eq!(text.contains("is evicted before another pod is ready"), leaves, "{text}");
        assert!(!leaves || text.contains("default/deployment/web on w1 may pause"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn replica_that_has_served_and_fails_its_probe_is_no_standby() {
    let (fake, inv) = one_replica().await;
    {
        let mut world = fake.world();
        let ago = |minutes| Utc::now() - TimeDelta::minutes(minutes);
        let status = json!({
            "containerStatuses": [{ "state": { "running": { "startedAt": ago(600) } } }],
            "conditions": [{ "type": "Ready", "status": "False", "lastTransitionTime": ago(1) }],
        });
        place(&mut world, &[("web-2", "w2")]);
        world.applications.unready.insert("web-2".into());
        world.applications.statuses.insert("web-2".into(), status);
        world.applications.workloads.insert("web".into(), json!({ "strategy": { "type": "Recreate" } }));
    }

    let operator = Operator::default();
    let _ = operator.run(&fake, &inv, &DRAIN).await;

    let text = operator.text() + &operator.shown.events.log(false);
    assert!(text.contains("web") && !text.contains("that pod runs and waits"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn node_is_not_removed_when_no_other_one_has_the_label_of_a_hard_spread() {
    let (fake, inv) = one_replica().await;
    let constraint = json!({
        "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": { "matchLabels": { "app": "web" } },
    });
    set_spec(&mut fake.world(), json!({ "topologySpreadConstraints": [constraint] }));
    fake.world().nodes.get_mut("w1").unwrap().labels.insert("zone".into(), "a".into());

    let removal = Command::Leave(vec!["w1".into()], None, crate::support::world::bundle(&inv));
    let error = run(&fake, &inv, &removal).await.unwrap_err();

    assert!(error.kind() == Kind::Refused && error.report().contains("would stay down"), "{}", error.report());
}

#[tokio::test(start_paused = true)]
async fn hard_spread_is_announced_and_the_node_is_drained_and_removed() {
    let (start, inv) = with_web().await;
    label_nodes(&mut start.world());
    place(&mut start.world(), &[("web-3", "w2"), ("web-4", "w2")]);
    let spread = |more: Value| {
        let mut constraint = json!({
            "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": { "matchLabels": { "app": "web" } },
        });
        constraint.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!({ "topologySpreadConstraints": [constraint] })
    };

    let removal = Command::Leave(vec!["w1".into()], None, crate::support::world::bundle(&inv));
    for command in [DRAIN, removal] {
        let fake = copy(&start);
        set_spec(&mut fake.world(), spread(json!({})));
        fake.world().applications.unschedulable.insert("web".into());

        let text = shown_by(&fake, &inv, &command).await;
        assert!(text.contains("web on w1 runs with fewer pods: the topology spread allows no further pod"), "{text}");
    }

    for soft in [
        json!({ "whenUnsatisfiable": "ScheduleAnyway" }),
        json!({ "nodeTaintsPolicy": "Honor" }),
        json!({ "maxSkew": 4 }),
    ] {
        let fake = copy(&start);
        set_spec(&mut fake.world(), spread(soft));
        assert!(!shown_by(&fake, &inv, &DRAIN).await.contains("runs with fewer pods"));
    }
}

#[tokio::test(start_paused = true)]
async fn node_is_not_taken_out_with_a_pod_whose_template_names_it() {
    let (fake, inv) = one_replica().await;
    set_spec(&mut fake.world(), json!({ "nodeName": "w1" }));

    let error = run(&fake, &inv, &DRAIN).await.unwrap_err();

    let is_named = error.report().contains("web on w1 would stay down: its template names the node");
    assert!(error.kind() == Kind::Refused && is_named, "{}", error.report());
}

#[tokio::test(start_paused = true)]
async fn pod_that_has_returned_to_the_drained_node_is_named_and_has_not_moved() {
    let (fake, mut inv) = one_replica().await;
    inv.upgrade.drain.surge = Some(false);
    set_spec(&mut fake.world(), json!({ "tolerations": [{ "operator": "Exists" }] }));
    fake.world().applications.preferred.insert("web".into(), "w1".into());

    let text = shown_by(&fake, &inv, &DRAIN).await;

    assert!(text.contains("pods of default/deployment/web have returned to w1") && !text.contains("moved"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn storage_node_is_taken_out_although_an_operator_keeps_its_deployments_there() {
    let (fake, inv) = one_replica().await;
    set_spec(&mut fake.world(), only_on("w1"));
    fake.world().applications.operators.insert("web".into());

    let text = shown_by(&fake, &inv, &DRAIN).await;

    assert!(text.contains("its operator keeps it on this node") && fake.world().nodes["w1"].unschedulable, "{text}");
}

#[tokio::test(start_paused = true)]
async fn node_is_not_taken_out_when_the_only_other_node_for_the_pod_of_an_operator_is_cordoned() {
    let (fake, inv) = one_replica().await;
    fake.world().applications.operators.insert("web".into());
    fake.world().nodes.get_mut("w2").unwrap().unschedulable = true;

    let error = run(&fake, &inv, &DRAIN).await.unwrap_err();

    assert!(error.kind() == Kind::Refused && error.report().contains("would stay down"), "{}", error.report());
}

#[tokio::test(start_paused = true)]
async fn budget_that_allows_no_disruption_at_any_number_of_replicas_is_not_opened_by_a_second_pod() {
    for limit in [json!({ "maxUnavailable": 0 }), json!({ "maxUnavailable": "0%" }), json!({ "minAvailable": "100%" })]
    {
        let ((fake, inv), operator) = (one_replica().await, Operator::default());
        add_budget(&mut fake.world(), "web", limit, [1, 1, 0]);
        fake.world().stuck.insert("web-1".into());

        let report = operator.run(&fake, &inv, &DRAIN).await.unwrap_err().report();

        assert!(operator.text().contains("poddisruptionbudget/web on w1 blocks the drain"), "{}", operator.text());
        for text in [operator.text(), report] {
            assert!(text.contains("ask the owner") && !text.contains("Hint: run "), "{text}");
        }
        assert!(!fake.world().log.iter().any(|line| line.contains("ReplicaSet")), "the pod was released");
    }
}

#[tokio::test(start_paused = true)]
async fn pod_that_the_api_evicts_in_spite_of_its_budget_refuses_no_upgrade() {
    for (status, policy) in
        [(json!({ "phase": "Pending" }), "IfHealthyBudget"), (json!({ "phase": "Running" }), "AlwaysAllow")]
    {
        let (fake, inv, bundle) = before().await;
        {
            let mut world = fake.world();
            place(&mut world, &[("broken-1", "w1")]);
            world.applications.unready.insert("broken-1".into());
            world.applications.statuses.insert("broken-1".into(), status);
            add_budget(
                &mut world,
                "broken",
                json!({ "minAvailable": 1, "unhealthyPodEvictionPolicy": policy }),
                [1, 0, 0],
            );
        }

        apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|error| panic!("{policy}: {}", error.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn released_pod_and_its_successor_are_one_replica_for_a_budget() {
    let (fake, inv, bundle) = before().await;
    {
        let mut world = fake.world();
        place(&mut world, &[("single-1", "w2")]);
        let released = provision::fake::Released { node: "w1".into(), uid: "old".into() };
        world.applications.released.insert("single-1".into(), released);
        add_budget(&mut world, "single", json!({ "minAvailable": "80%" }), [1, 2, 1]);
    }

    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|error| panic!("{}", error.report()));
}

#[tokio::test(start_paused = true)]
async fn pod_whose_labels_a_policy_protects_is_evicted_without_a_surge() {
    for is_foreseen in [true, false] {
        let (fake, inv) = one_replica().await;
        fake.world().applications.update_refusal = Some("Error from server (Forbidden): the labels are fixed".into());
        fake.world().applications.passes_dry_runs = !is_foreseen;

        let text = shown_by(&fake, &inv, &DRAIN).await;

        assert_eq!(text.contains("web on w1 pauses: it has one replica, and the API refuses"), is_foreseen, "{text}");
        assert_eq!(
            text.contains("is evicted before another pod is ready: the labels are fixed"),
            !is_foreseen,
            "{text}"
        );
        assert_eq!(fake.world().pods["web-1"], "w2");
    }
}

#[tokio::test(start_paused = true)]
async fn only_replica_waits_for_a_webhook_that_is_down_for_a_moment() {
    let (fake, inv) = one_replica().await;
    let down = "Error from server (InternalError): Internal error occurred: failed calling webhook \"policy\": EOF";
    fake.world().applications.update_refusal = Some(down.into());
    fake.world().applications.passes_dry_runs = true;
    let repair = async {
        while !fake.world().nodes["w1"].unschedulable {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        tokio::time::sleep(Duration::from_secs(20)).await;
        fake.world().applications.update_refusal = None;
    };

    let (text, ()) = tokio::join!(shown_by(&fake, &inv, &DRAIN), repair);

    assert_eq!(fake.world().applications.fewest_ready["web"], 1, "{text}");
}

#[tokio::test(start_paused = true)]
async fn node_whose_kubelet_is_dead_reboots_although_its_pods_never_end() {
    let (fake, inv) = one_replica().await;
    {
        let mut world = fake.world();
        stop_kubelet(&mut world);
        let metadata = json!({ "namespace": "default", "name": "old", "uid": "old", "deletionTimestamp": Utc::now() });
        world.objects.insert("pods", vec![json!({ "metadata": metadata, "spec": { "nodeName": "w1" } })]);
    }

    shown_by(&fake, &inv, &REBOOT).await;

    assert!(fake.world().ready("w1"));
    assert_sound(&fake, "dead kubelet");
}

#[tokio::test(start_paused = true)]
async fn drain_ends_after_each_hint_of_its_stop_is_followed() {
    type Edit = fn(&mut World, &mut Inventory);
    let build: Edit = |world, _| {
        set_spec(world, json!({ "restartPolicy": "Never" }));
        world.bare.insert("web-1".into());
    };
    let slow: Edit = |world, _| world.applications.start_s = 100_000;
    let budget: Edit = |world, inv| {
        inv.upgrade.drain.surge = Some(false);
        world.applications.min_available.insert("web".into(), 1);
    };
    let terminating: Edit = |world, _| {
        let metadata = json!({ "namespace": "default", "name": "old", "uid": "old", "deletionTimestamp": Utc::now() });
        world.objects.insert("pods", vec![json!({ "metadata": metadata, "spec": { "nodeName": "w1" } })]);
    };

    let cases: [(Edit, &str, Edit); 8] = [
        (build, "or delete them", |world, _| world.pods.clear()),
        (slow, "repair the application", |world, _| world.applications.start_s = 0),
        (slow, "add the application to upgrade.exempt", |_, inv| inv.upgrade.exempt = vec!["default/*".into()]),
        (budget, "run more replicas", |world, _| place(world, &[("web-2", "w2")])),
        (budget, "allow one disruption", |world, _| _ = world.applications.min_available.insert("web".into(), 0)),
        (budget, "\"force\" deletes such pods", |_, inv| inv.upgrade.drain.unfinished = Unfinished::Force),
        (terminating, "the finalizers of these pods", |world, _| _ = world.objects.remove("pods")),
        (terminating, "on a node that is NotReady", |world, _| stop_kubelet(world)),
    ];
    let (start, inv) = one_replica().await;

    for (cause, hint, remedy) in cases {
        let (fake, mut inv) = (copy(&start), inv.clone());
        cause(&mut fake.world(), &mut inv);
        let report = run(&fake, &inv, &REBOOT).await.unwrap_err().report();
        assert!(report.contains(hint) && report.contains("w1 is not empty"), "{hint}: {report}");

        remedy(&mut fake.world(), &mut inv);
        run(&fake, &inv, &REBOOT).await.unwrap_or_else(|error| panic!("{hint}: {}", error.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn job_is_awaited_while_it_runs_and_not_when_it_cannot_start() {
    let restarted = json!({
        "restartCount": 2, "lastState": { "terminated": { "reason": "Error" } },
        "state": { "running": { "startedAt": Utc::now() - TimeDelta::hours(1) } },
    });
    let unpulled = json!({ "state": { "waiting": { "reason": "ErrImageNeverPull" } } });

    for (retries, state, is_awaited) in [(6, restarted, true), (0, unpulled, false)] {
        let (fake, inv) = one_replica().await;
        {
            let mut world = fake.world();
            set_spec(&mut world, json!({ "restartPolicy": "OnFailure" }));
            world.applications.owners.insert("web".into(), "batch/v1/Job".into());
            world.applications.workloads.insert("web".into(), json!({ "backoffLimit": retries }));
            world.applications.statuses.insert("web-1".into(), json!({ "containerStatuses": [state] }));
            world.applications.unready.extend((!is_awaited).then(|| "web-1".to_owned()));
        }

        assert_eq!(run(&fake, &inv, &DRAIN).await.is_err(), is_awaited, "{state}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_replica_that_a_service_selects_by_its_hash_pauses_as_announced() {
    for (selector, pauses) in [
        (json!({ "app": "web", "pod-template-hash": "h" }), true),
        (json!({ "app": "web", "pod-template-hash": "other" }), false),
        (json!({ "app": "web" }), false),
    ] {
        let (fake, inv) = one_replica().await;
        let service =
            json!({ "metadata": { "namespace": "default", "name": "web" }, "spec": { "selector": selector } });
        fake.world().objects.entry("services").or_default().push(service);

        let text = shown_by(&fake, &inv, &DRAIN).await;

        assert_eq!(text.contains("web on w1 pauses: it has one replica, and a Service selects it"), pauses, "{text}");
        assert_eq!(fake.world().log.iter().any(|line| line.contains("ReplicaSet")), !pauses, "{selector}");
    }
}

#[tokio::test(start_paused = true)]
async fn budget_whose_pods_can_run_on_only_one_node_refuses_an_upgrade() {
    let mut tolerant = only_on("w1");
    tolerant["tolerations"] = json!([{ "operator": "Exists" }]);

    for (needed, spec, is_refused) in [(2, only_on("w1"), true), (1, only_on("w1"), false), (2, tolerant, false)] {
        let (fake, inv, bundle) = before().await;
        {
            let mut world = fake.world();
            label_nodes(&mut world);
            place(&mut world, &[("pair-1", "w1"), ("pair-2", "w1"), ("pair-3", "w2")]);
            world.applications.specs.extend(["pair-1", "pair-2"].map(|pod| (pod.to_owned(), spec.clone())));
            world.applications.min_available.insert("pair".into(), needed);
        }

        let error = apply_once(&fake, &inv, &bundle).await.err().filter(|error| error.kind() == Kind::Refused);

        let report = error.map(|error| error.report()).unwrap_or_default();
        assert_eq!(report.contains("pair on w1 blocks the drain: 2 of its 3 pods must stay"), is_refused, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn host_reboots_after_the_volumes_of_its_pods_are_detached_or_a_minute_later() {
    let attachment = |node: &str, volume: &str| json!({ "spec": { "nodeName": node, "source": { "persistentVolumeName": volume } } });

    for (detach_s, warns) in [(20, false), (200, true)] {
        let (fake, inv) = one_replica().await;
        {
            let mut world = fake.world();
            let claim = json!({ "namespace": "default", "name": "data" });
            let volume = json!({ "metadata": { "name": "disk" }, "spec": { "claimRef": claim } });
            world.objects.insert("persistentvolumes", vec![volume]);
            world.objects.insert("persistentvolumeclaims", vec![json!({ "metadata": claim })]);
            world.objects.insert("volumeattachments", vec![attachment("w1", "other"), attachment("w1", "disk")]);
            set_spec(&mut world, json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": "data" } }] }));
        }

        let detach = async {
            while fake.world().pods["web-1"] == "w1" {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            let loaded = fake.world().machines["w1"].reloaded;
            tokio::time::sleep(Duration::from_secs(detach_s)).await;

            let mut world = fake.world();
            world.objects.insert("volumeattachments", vec![attachment("w1", "other"), attachment("w2", "disk")]);
            world.machines["w1"].reloaded > loaded
        };
        let (text, has_rebooted_first) = tokio::join!(shown_by(&fake, &inv, &REBOOT), detach);

        assert_eq!(has_rebooted_first, warns, "{text}");
        assert_eq!(text.contains("a new pod may wait for its volume until w1 is back"), warns, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn active_pods_of_a_rollout_keep_one_ready_although_its_preview_is_ready_elsewhere() {
    let (fake, inv) = with_web().await;
    {
        let mut world = fake.world();
        place(&mut world, &[("preview-1", "w2"), ("preview-2", "w2")]);
        world.applications.rollouts.extend(["web", "preview"].map(|version| (version.into(), "shop".into())));
        world.applications.start_s = 20;
        let scale = json!({ "metadata": { "namespace": "default", "name": "shop" }, "spec": { "replicas": 2 } });
        world.objects.insert("rollouts", vec![scale]);
        world.objects.insert("", vec![json!({ "resources": [{ "name": "rollouts", "kind": "Rollout" }] })]);
    }

    let text = shown_by(&fake, &inv, &DRAIN).await;

    assert_eq!(fake.world().applications.fewest_ready["web"], 1, "{text}");
}

#[tokio::test(start_paused = true)]
async fn reset_of_a_node_moves_its_pods_first() {
    let (fake, inv) = one_replica().await;

    let text = shown_by(&fake, &inv, &Command::Reset(Some(vec!["w1".into()]))).await;

    assert!(text.contains("1 application moved, and it is back"), "{text}");
    assert_eq!(fake.world().applications.fewest_ready["web"], 1, "{text}");
}

#[tokio::test(start_paused = true)]
async fn removal_drains_a_control_plane() {
    let (fake, inv) = one_replica().await;
    fake.world().dns.pods.insert("coredns-001".into(), "cp3".into());

    let text =
        shown_by(&fake, &inv, &Command::Leave(vec!["cp3".into()], None, crate::support::world::bundle(&inv))).await;

    assert!(text.contains("drain cp3"), "{text}");
    assert!(fake.world().dns.pods.values().all(|node| node != "cp3"), "{text}");
}
