//! What a drain awaits, what it leaves to operators, what needs consent, and what must hold before it.

use std::sync::Arc;

use provision::cluster::drain::forecast::{Cause, Outcome};
use provision::core::error::Kind;
use provision::fake::{FakeCluster, World};
use provision::inventory::{Fate, Inventory, PodRule, Unfinished, catalog, parse};
use serde_json::{Value, json};

use super::floor::{label_nodes, only_on, place};
use super::forecast::{forecast, set_spec, with_web};
use super::upgrade::before;
use crate::support::objects::token_pod;
use crate::support::operator::{Command, Operator, Shown, last_shown, run};
use crate::support::world::{INVENTORY, apply_once, copy, planned, read, snapshot};

const REBOOT: Command = Command::Reboot("w1");

fn rule(application: &str, fate: Fate) -> PodRule {
    PodRule { application: Some(application.into()), owner: None, labels: [].into(), fate }
}

/// Adds the pod `NAME-1` to w1, which is never restarted. Without an owner, it has no controller.
fn run_once(world: &mut World, name: &str, owner: Option<&str>) {
    let pod = format!("{name}-1");
    place(world, &[(&pod, "w1")]);
    world.applications.specs.insert(name.into(), json!({ "restartPolicy": "Never" }));
    match owner {
        Some(owner) => _ = world.applications.owners.insert(name.into(), owner.into()),
        None => _ = world.bare.insert(pod),
    }
}

/// Runs the command, and lets something happen when w1 has been cordoned for ten seconds.
async fn with_event(fake: &FakeCluster, inv: &Inventory, command: &Command, event: impl FnOnce(&mut World)) -> String {
    let happens = async {
        while !fake.world().nodes["w1"].unschedulable {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        tokio::time::sleep(std::time::Duration::from_secs(10)).await;
        assert!(fake.world().nodes["w1"].unschedulable, "the cordon did not stay");
        event(&mut fake.world());
        std::future::pending::<()>().await;
    };

    tokio::select! {
        result = run(fake, inv, command) => {
            assert!(result.is_ok(), "{}", last_shown(&result));
            last_shown(&result)
        }
        () = happens => unreachable!(),
    }
}

fn was_evicted(fake: &FakeCluster, pod: &str) -> bool {
    fake.world().log.iter().any(|line| line.contains(": drain ") && line.contains(pod))
}

#[tokio::test(start_paused = true)]
async fn builds_and_jobs_are_awaited_under_the_cordon_and_named_at_the_limit() {
    let (start, mut inv) = with_web().await;
    inv.upgrade.drain.finish_s = Some(40);

    for owner in [None, Some("batch/v1/Job"), Some("tekton.dev/v1/TaskRun")] {
        let fake = copy(&start);
        run_once(&mut fake.world(), "build", owner);

        let report = run(&fake, &inv, &REBOOT).await.unwrap_err().report();
        assert!(report.contains("after 40 s") && report.contains("default/build-1 has not finished"), "{report}");
        assert!(!fake.world().nodes["w1"].unschedulable);

        let shown = with_event(&fake, &inv, &REBOOT, |world| _ = world.pods.remove("build-1")).await;
        assert!(shown.contains("on w1 is awaited: it has 40 s to finish") && shown.contains("finishes 1"), "{shown}");
        assert!(!was_evicted(&fake, "build-1"), "{owner:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn pod_that_can_only_return_pauses_after_the_builds_of_its_node() {
    let (fake, inv) = with_web().await;
    label_nodes(&mut fake.world());
    set_spec(&mut fake.world(), only_on("w1"));
    run_once(&mut fake.world(), "build", None);

    let shown = with_event(&fake, &inv, &REBOOT, |world| {
        assert!(world.applications.evictions.is_empty());
        world.pods.remove("build-1");
    });
    assert!(shown.await.contains("Pods by fate: returns 2, finishes 1"));
    assert!(was_evicted(&fake, "web-2"));
}

#[tokio::test(start_paused = true)]
async fn machine_and_data_are_lost_only_with_consent() {
    type Setup = fn(&mut World);
    let cases: [(Setup, &str); 4] = [
        (|world| run_once(world, "erp", Some("kubevirt.io/v1/VirtualMachineInstance")), "it is never restarted"),
        (
            |world| {
                let mount = json!({ "imagePullPolicy": "Always", "volumeMounts": [{ "name": "data" }] });
                let volume = json!({ "name": "data", "hostPath": { "path": "/srv/files" } });
                set_spec(world, json!({ "containers": [mount], "volumes": [volume] }));
            },
            "it writes to /srv/files of its node",
        ),
        (
            |world| {
                let spec =
                    json!({ "claimRef": { "namespace": "default", "name": "data" }, "hostPath": { "path": "/srv" } });
                world.objects.insert("persistentvolumes", vec![json!({ "spec": spec })]);
                set_spec(world, json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": "data" } }] }));
            },
            "it writes to /srv of its node",
        ),
        (
            |world| {
                let metadata =
                    json!({ "namespace": "default", "name": "data", "deletionTimestamp": "2026-01-01T00:00:00Z" });
                world.objects.insert("persistentvolumeclaims", vec![json!({ "metadata": metadata })]);
                set_spec(world, json!({ "volumes": [{ "persistentVolumeClaim": { "claimName": "data" } }] }));
            },
            "its claim data is deleted",
        ),
    ];
    let (start, mut inv) = with_web().await;
    inv.upgrade.drain.unfinished = Unfinished::Force;

    for (setup, reason) in cases {
        // It appears after the plan, so only the drain can keep it.
        let fake = copy(&start);
        let same = fake.clone();
        let shown = Arc::new(Shown::after_plan(move || setup(&mut same.world())));
        let report = Operator { shown, ..Operator::default() }.run(&fake, &inv, &REBOOT).await.unwrap_err().report();
        assert!(report.contains(&format!("is not evicted, because {reason}")), "{report}");
        assert!(fake.world().applications.evictions.is_empty(), "{reason}");

        let untouched = snapshot(&fake);
        let refusal = run(&fake, &inv, &REBOOT).await.unwrap_err();
        assert!(refusal.kind() == Kind::Refused && refusal.report().contains(reason), "{}", refusal.report());
        assert_eq!(snapshot(&fake), untouched);

        let mut consenting = inv.clone();
        consenting.upgrade.pods = vec![rule("default/*", Fate::Lost)];
        run(&fake, &consenting, &REBOOT).await.unwrap_or_else(|error| panic!("{reason}: {}", error.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn directories_of_the_system_and_in_memory_are_no_data() {
    let (fake, mut inv) = with_web().await;
    inv.upgrade.drain.local_data = provision::inventory::LostPods::Refuse;
    let mounts = json!([{ "name": "socket" }, { "name": "read", "readOnly": true }]);
    let volumes = json!([
        { "name": "socket", "hostPath": { "path": "/var/lib/kubelet/plugins/driver" } },
        { "name": "read", "hostPath": { "path": "/srv" } },
        { "name": "mesh", "emptyDir": { "medium": "Memory" } },
    ]);
    let containers = json!([{ "imagePullPolicy": "Always", "volumeMounts": mounts }]);
    set_spec(&mut fake.world(), json!({ "containers": containers, "volumes": volumes }));
    assert_eq!(forecast(&fake, &inv, &REBOOT).await.risks, []);

    set_spec(&mut fake.world(), json!({ "volumes": [{ "name": "scratch", "ephemeral": {} }] }));
    assert!(forecast(&fake, &inv, &REBOOT).await.risks[0].refused);
}

fn closed_budget(application: &str) -> Value {
    json!({
        "metadata": { "namespace": "default", "name": application },
        "spec": { "minAvailable": 1, "selector": { "matchLabels": { "app": application } } },
        "status": { "expectedPods": 1, "currentHealthy": 1 },
    })
}

#[tokio::test(start_paused = true)]
async fn budget_that_an_operator_lifts_after_the_cordon_warns_and_its_pod_then_leaves() {
    let (fake, mut inv, bundle) = before().await;
    inv.upgrade.drain.timeout_s = 60;
    run_once(&mut fake.world(), "manager", Some("storage.example/v1/InstanceManager"));
    fake.world().applications.specs.insert(
        "manager".into(),
        json!({ "restartPolicy": "Never", "nodeSelector": { "kubernetes.io/hostname": "none" } }),
    );
    fake.world().objects.insert("poddisruptionbudgets", vec![closed_budget("manager")]);
    fake.world().stuck.insert("manager-1".into());

    let upgrade = Command::Apply(bundle);
    let shown = with_event(&fake, &inv, &upgrade, |world| {
        world.objects.remove("poddisruptionbudgets");
        world.stuck.clear();
    });
    let shown = shown.await;
    assert!(shown.contains("manager on w1 may block the drain") && shown.contains("operator 1"), "{shown}");
    assert_eq!(fake.world().applications.evictions["manager-1"], 1);
}

#[tokio::test(start_paused = true)]
async fn force_deletes_no_pod_that_a_rule_leaves_to_its_operator() {
    let (fake, mut inv) = with_web().await;
    (inv.upgrade.drain.timeout_s, inv.upgrade.drain.unfinished) = (10, Unfinished::Force);
    run_once(&mut fake.world(), "manager", Some("longhorn.io/v1beta2/InstanceManager"));
    fake.world().stuck.insert("manager-1".into());

    let report = run(&fake, &inv, &REBOOT).await.unwrap_err().report();
    assert!(report.contains("default/manager-1 left") && report.contains("does not delete such a pod"), "{report}");
    assert_eq!(fake.world().pods["manager-1"], "w1");
}

#[tokio::test(start_paused = true)]
async fn successor_that_lacks_its_secret_or_the_image_of_a_newer_template_refuses_the_plan() {
    let (start, inv) = with_web().await;
    let fake = copy(&start);
    let sources =
        json!([{ "secretRef": { "name": "settings" } }, { "configMapRef": { "name": "more", "optional": true } }]);
    set_spec(&mut fake.world(), json!({ "containers": [{ "imagePullPolicy": "Always", "envFrom": sources }] }));
    let risks = forecast(&fake, &inv, &REBOOT).await.risks;
    assert!(risks.len() == 1 && risks[0].refused && risks[0].reason.contains("secrets/settings"), "{risks:?}");

    fake.world().objects.insert("secrets", vec![json!({ "metadata": { "namespace": "default", "name": "settings" } })]);
    assert_eq!(forecast(&fake, &inv, &REBOOT).await.risks, []);

    // The running members have another revision than the template.
    let template = json!({ "spec": { "containers": [{ "image": "shop/web:2", "imagePullPolicy": "Never" }] } });
    let set = json!({
        "metadata": { "namespace": "shop", "name": "db" },
        "spec": { "replicas": 1, "template": template }, "status": { "updateRevision": "newer" },
    });
    let mut member = token_pod("shop/StatefulSet/db", "");
    member["status"] = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
    member["spec"] = json!({ "nodeName": "w1", "tolerations": [{ "key": "dedicated", "operator": "Exists" }] });
    start.world().objects = [("statefulsets", vec![set]), ("pods", vec![member])].into();
    let risk = forecast(&start, &inv, &Command::Reboot("worker")).await.risks.remove(0);
    assert!(
        risk.cause == Cause::Image && risk.outcome == Outcome::StaysDown && risk.reason.contains("web:2"),
        "{risk}"
    );
}

#[tokio::test(start_paused = true)]
async fn unreadable_pod_is_named_and_nothing_is_evicted() {
    let (fake, inv) = with_web().await;
    fake.world().applications.specs.insert("web-2".into(), json!({ "volumes": "unknown" }));

    let refusal = run(&fake, &inv, &REBOOT).await.unwrap_err();
    assert!(
        refusal.kind() == Kind::Refused && refusal.report().contains("default/web-2 is unreadable"),
        "{}",
        refusal.report()
    );
}

/// Gives the cluster one object of a resource, and the API group for it.
fn store(fake: &FakeCluster, plural: &'static str, status: Value) {
    let mut world = fake.world();
    world.objects.insert("", vec![json!({ "preferredVersion": { "groupVersion": "example.org/v1" } })]);
    world.objects.insert(plural, vec![json!({ "metadata": { "name": "a" }, "status": status })]);
}

#[tokio::test(start_paused = true)]
async fn storage_that_is_not_healthy_holds_the_next_turn_in_spite_of_force() {
    let (start, mut inv) = with_web().await;
    inv.upgrade.drain.unfinished = Unfinished::Force;
    let attached = |robustness: &str| json!({ "state": "attached", "robustness": robustness });
    let ceph = |health: &str| json!({ "ceph": { "health": health } });

    for (component, plural, unhealthy, healthy) in [
        (
            "longhorn",
            "volumes",
            [attached("degraded"), attached("unknown")],
            [attached("healthy"), json!({ "state": "detached" })],
        ),
        ("rook-ceph", "cephclusters", [ceph("HEALTH_WARN"), json!({})], [ceph("HEALTH_OK"), ceph("HEALTH_OK")]),
    ] {
        inv.upgrade.conditions.clone_from(&catalog().iter().find(|entry| entry.name == component).unwrap().conditions);
        inv.upgrade.conditions[0].timeout_s = 5;

        for status in unhealthy {
            let fake = copy(&start);
            store(&fake, plural, status);
            let result = run(&fake, &inv, &REBOOT).await;
            let shown = last_shown(&result);
            assert!(
                shown.contains("no node is drained while status.") && shown.contains("w1 is not cordoned"),
                "{shown}"
            );
            assert!(result.unwrap_err().kind() == Kind::Refused && fake.world().nodes["w1"].marks.is_empty());
        }
        for status in healthy {
            let fake = copy(&start);
            store(&fake, plural, status);
            run(&fake, &inv, &REBOOT).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn condition_of_the_site_does_not_hold_without_an_object() {
    let (fake, mut inv, bundle) = before().await;
    let table = "[[upgrade.conditions]]\nresource = \"clusters.example.org\"\ncondition = \"Ready\"\n";
    inv.upgrade.conditions = read(&format!("{INVENTORY}{table}")).upgrade.conditions;
    let warnings = async || planned(&fake, &inv, &bundle).await.unwrap().forecast.unwrap().warnings;

    assert_eq!(warnings().await, ["no node is drained while the cluster has no clusters.example.org"]);
    store(&fake, "clusters", json!({ "conditions": [{ "type": "Ready", "status": "True" }] }));
    assert_eq!(warnings().await, [""; 0]);
    apply_once(&fake, &inv, &bundle).await.unwrap();
}

#[test]
fn rule_or_condition_that_can_match_nothing_is_invalid() {
    for (table, words) in [
        ("[[upgrade.pods]]\nfate = \"lost\"", "no selector"),
        ("[[upgrade.pods]]\nfate = \"lost\"\napplication = \"web\"", "matches no application"),
        ("[[upgrade.pods]]\nfate = \"lost\"\nowner = \"batch/job\"", "is not a kind"),
        ("[[upgrade.conditions]]\nresource = \"secrets\"\ncondition = \"Ready\"", "is not a resource"),
        ("[[upgrade.conditions]]\nresource = \"a.example.org\"\nfield = \"status.a\"", "needs either"),
        ("[[upgrade.conditions]]\nresource = \"a.example.org\"\nfield = \".a\"\nvalues = [\"b\"]", "is not a field"),
    ] {
        let diagnostics = format!("{:?}", parse(&format!("{INVENTORY}{table}\n")).err());
        assert!(diagnostics.contains(words), "{table}: {diagnostics}");
    }
}
