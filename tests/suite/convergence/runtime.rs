//! Other versions of containerd and runc on machines in memory.

use std::time::Duration;

use provision::bundle::{BlobRef, BundleManifest};
use provision::core::Digest;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use serde_json::json;

use super::forecast::set_spec;
use crate::support::sweep::{KILLS, second_apply_converges};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, converge, plan_ids, read, snapshot, undisturbed,
};

const MORE: &str = r#"
[[hosts]]
name = "w3"
role = "worker"
address = "192.168.10.23"
[upgrade]
canary = 1
max_unavailable = 1
soak_s = 0
gate_timeout_s = 1
[upgrade.drain]
timeout_s = 1
[[upgrade.gates]]
name = "site"
command = "true"
"#;

/// The same bundle with another containerd and another runc.
fn newer(mut bundle: BundleManifest) -> BundleManifest {
    for artifact in bundle.artifacts.iter_mut().filter(|a| matches!(a.name.as_str(), "containerd" | "runc")) {
        artifact.digest = Digest::of(format!("new {}", artifact.name).as_bytes());
        artifact.blobs = vec![BlobRef { digest: artifact.digest.clone(), size: 7, media_type: "t".into() }];
        for member in &mut artifact.members {
            member.digest = Digest::of(format!("new {}", member.path).as_bytes());
        }
    }
    bundle
}

/// A cluster with pods on its workers, and the bundle with another runtime.
async fn start() -> (FakeCluster, Inventory, BundleManifest) {
    let inv = read(&(INVENTORY.to_owned() + MORE));
    let old = bundle(&inv);
    let fake = undisturbed(&inv, &old).await;
    {
        let mut world = fake.world();
        for (pod, node) in [("web-1", "w1"), ("web-2", "w2"), ("web-3", "w3")] {
            world.pods.insert(pod.into(), node.into());
        }
        world.calls = 0;
        world.log.clear();
    }
    (fake, inv, newer(old))
}

fn assert_rolled(fake: &FakeCluster, what: &str) {
    assert_sound(fake, what);
    let world = fake.world();
    for (name, machine) in &world.machines {
        let is = |path: &str, of: &str| machine.files[path].digest == Digest::of(of.as_bytes());
        assert!(is("/usr/local/bin/containerd", "new bin/containerd"), "{what}: {name}");
        assert!(is("/usr/local/sbin/runc", "new runc"), "{what}: {name}");
        let started = machine.units["containerd.service"].started;
        assert!(started > machine.files["/usr/local/bin/containerd"].mtime, "{what}: {name}");
    }
    for (name, node) in &world.nodes {
        assert!(!node.unschedulable && node.marks.is_empty(), "{what}: {name} {node:?}");
    }
    assert_eq!(world.pods.len(), 3, "{what}");
}

#[tokio::test(start_paused = true)]
async fn new_containerd_and_runc_are_installed_on_one_drained_node_at_a_time() {
    let (fake, inv, new) = start().await;
    apply_once(&fake, &inv, &new).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_rolled(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &new).await.unwrap(), Vec::<String>::new());
    let world = fake.world();
    let at = |what: &str| {
        let found = world.log.iter().position(|l| l.starts_with(what));
        found.unwrap_or_else(|| panic!("{what}: {:#?}", world.log))
    };
    let restart = |host: &str| at(&format!("{host}: systemctl containerd.service"));
    let cordon = |host: &str| at(&format!("cp1: cordon {host} "));
    let uncordon = |host: &str| at(&format!("cp1: uncordon {host}"));
    for host in ["cp1", "cp2", "cp3", "w1", "w2", "w3"] {
        assert!(cordon(host) < restart(host) && restart(host) < uncordon(host), "{host}");
    }
    // The control planes have no pods to evict.
    for host in ["w1", "w2", "w3"] {
        let drain = at(&format!("cp1: drain {host}"));
        assert!(cordon(host) < drain && drain < restart(host), "{host}");
    }
    for pair in ["cp1", "cp2", "cp3", "w1", "w2", "w3"].windows(2) {
        assert!(uncordon(pair[0]) < cordon(pair[1]), "{pair:?}");
    }
    assert!(!world.log.iter().any(|l| l.contains("kubeadm")), "{:#?}", world.log);
}

#[tokio::test(start_paused = true)]
async fn runtime_upgrade_killed_after_any_change_converges_in_the_second_run() {
    let (start, inv, new) = start().await;
    second_apply_converges(&start, &inv, &new, &KILLS, assert_rolled).await;
}

/// Checks that these nodes have the previous runtime, and that no node is cordoned.
fn assert_old(fake: &FakeCluster, names: &[&str]) {
    let world = fake.world();
    for name in names {
        let machine = &world.machines[*name];
        let is = |path: &str, of: &str| machine.files[path].digest == Digest::of(of.as_bytes());
        assert!(is("/usr/local/sbin/runc", "runc") && is("/usr/local/bin/containerd", "bin/containerd"), "{name}");
        let started = machine.units["containerd.service"].started;
        assert!(started >= machine.files["/usr/local/bin/containerd"].mtime, "{name}");
    }
    assert!(world.nodes.values().all(|n| !n.unschedulable), "{:?}", world.nodes);
}

#[tokio::test(start_paused = true)]
async fn canary_with_a_failed_gate_gets_the_previous_runtime_and_stops_the_upgrade() {
    let (fake, inv, new) = start().await;
    fake.world().gate_closed = true;
    let error = apply_once(&fake, &inv, &new).await.unwrap_err();
    assert!(error.report().contains("gate site"), "{}", error.report());
    assert!(error.report().contains("w1 was rolled back to v1.36.2"), "{}", error.report());
    assert_old(&fake, &["w1", "w2", "w3"]);
    fake.world().gate_closed = false;
    converge(&fake, &inv, &new, 1).await.unwrap();
    assert_rolled(&fake, "opened gate");
}

/// The canary fails its gate, and has a pod again that runs nowhere else.
async fn canary_with_a_returned_pod() -> (FakeCluster, Inventory, BundleManifest) {
    let (fake, inv, new) = start().await;
    {
        let mut world = fake.world();
        world.gate_closed = true;
        world.pods.retain(|_, node| node == "w1");
        world.nodes.get_mut("w1").unwrap().labels.insert("kubernetes.io/hostname".into(), "w1".into());
        set_spec(&mut world, json!({ "nodeSelector": { "kubernetes.io/hostname": "w1" } }));
    }
    (fake, inv, new)
}

#[tokio::test(start_paused = true)]
async fn worker_is_drained_before_its_containerd_is_rolled_back() {
    let (fake, inv, new) = canary_with_a_returned_pod().await;
    let report = apply_once(&fake, &inv, &new).await.unwrap_err().report();
    assert!(report.contains("w1 was rolled back to v1.36.2"), "{report}");
    assert_old(&fake, &["w1"]);

    let world = fake.world();
    assert_eq!(world.applications.evictions["web-1"], 2);
    let last = |what: &str| world.log.iter().rposition(|line| line.starts_with(what)).unwrap();
    assert!(last("cp1: drain w1") < last("w1: "), "{:#?}", world.log);
}

#[tokio::test(start_paused = true)]
async fn worker_keeps_its_new_containerd_when_a_ready_pod_cannot_be_evicted() {
    let (fake, inv, new) = canary_with_a_returned_pod().await;
    let block_second_eviction = async {
        while !fake.world().applications.evictions.contains_key("web-1") || fake.world().nodes["w1"].unschedulable {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        fake.world().stuck.insert("web-1".into());
    };
    let (result, ()) = tokio::join!(apply_once(&fake, &inv, &new), block_second_eviction);
    let report = result.unwrap_err().report();
    assert!(report.contains("w1 stays at v1.36.2, and it is schedulable") && report.contains("web-1"), "{report}");
    assert_eq!(
        fake.world().machines["w1"].files["/usr/local/bin/containerd"].digest,
        Digest::of(b"new bin/containerd")
    );
    assert!(!fake.world().nodes["w1"].unschedulable);

    // The next run begins with the gate of this node.
    fake.world().stuck.clear();
    let report = apply_once(&fake, &inv, &new).await.unwrap_err().report();
    assert!(report.contains("w1 was rolled back to v1.36.2"), "{report}");
    assert_old(&fake, &["w1", "w2", "w3"]);
}

/// The version of Kubernetes does not change, so a control plane is rolled back too.
#[tokio::test(start_paused = true)]
async fn runtime_is_rolled_back_on_a_node_that_does_not_become_ready() {
    let broken = Digest::of(b"new bin/containerd").hex().to_owned();
    for name in ["cp2", "w1"] {
        let (fake, inv, new) = start().await;
        fake.world().broken_kubelets.insert(format!("{broken}@{name}"));
        let error = apply_once(&fake, &inv, &new).await.unwrap_err();
        assert!(error.report().contains(&format!("{name} was rolled back to v1.36.2")), "{}", error.report());
        assert_old(&fake, if name == "w1" { &["w1", "w2", "w3"] } else { &["cp2", "cp3", "w1", "w2", "w3"] });
        assert_sound(&fake, name);
        fake.world().broken_kubelets.clear();
        converge(&fake, &inv, &new, 1).await.unwrap();
        assert_rolled(&fake, name);
    }
}

/// The same cluster with one more setting of containerd.
async fn other_settings() -> (FakeCluster, Inventory, BundleManifest) {
    let (fake, mut inv, _) = start().await;
    let old = bundle(&inv);
    inv.runtime.restrict_oom_score_adj = true;
    (fake, inv, old)
}

const CONFIG: &str = "/etc/containerd/config.toml";

fn assert_changed(fake: &FakeCluster, what: &str) {
    assert_sound(fake, what);
    let world = fake.world();
    for (name, machine) in &world.machines {
        assert!(machine.text(CONFIG).contains("restrict_oom_score_adj = true"), "{what}: {name}");
        assert!(machine.units["containerd.service"].started >= machine.files[CONFIG].mtime, "{what}: {name}");
        assert!(!machine.files.keys().any(|p| p.contains("containerd-before")), "{what}: {name}");
    }
}

#[tokio::test(start_paused = true)]
async fn changed_containerd_settings_are_applied_node_by_node_without_a_drain() {
    let (fake, inv, bundle) = other_settings().await;
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_changed(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    let world = fake.world();
    let turns: Vec<&str> = world
        .log
        .iter()
        .filter_map(|l| l.split_once(": runtime-settings "))
        .filter(|(_, rest)| !rest.starts_with("back"))
        .map(|(host, _)| host)
        .collect();
    assert_eq!(turns, ["cp1", "cp1", "cp2", "cp2", "cp3", "cp3", "w1", "w1", "w2", "w2", "w3", "w3"]);
    assert!(!world.log.iter().any(|l| l.contains("cordon") || l.contains("drain")), "{:#?}", world.log);
}

/// containerd and the kubelet must have the same cgroup driver, so a node changes both together.
#[tokio::test(start_paused = true)]
async fn containerd_and_kubelet_settings_change_together_on_a_drained_node() {
    let (fake, mut inv, bundle) = other_settings().await;
    inv.kubelet.config.insert("maxPods".into(), 90.into());
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_changed(&fake, "with the kubelet");
    let world = fake.world();
    let at = |what: String| world.log.iter().position(|l| l.starts_with(&what)).unwrap_or_else(|| panic!("{what}"));
    for name in ["w1", "w2", "w3"] {
        let turn = [
            at(format!("cp1: drain {name}")),
            at(format!("{name}: runtime-settings try")),
            at(format!("{name}: kubelet-settings")),
            at(format!("cp1: uncordon {name}")),
        ];
        assert!(turn.is_sorted(), "{name}: {turn:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn change_of_containerd_settings_killed_at_any_call_converges_in_the_second_run() {
    let (start, inv, bundle) = other_settings().await;
    second_apply_converges(&start, &inv, &bundle, &KILLS, assert_changed).await;
}

#[tokio::test(start_paused = true)]
async fn invalid_containerd_settings_are_rolled_back_and_reach_no_other_node() {
    let (fake, inv, bundle) = other_settings().await;
    let calm = snapshot(&fake);
    fake.world().broken_runtime = Some("restrict_oom_score_adj = true".into());
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert!(error.report().contains("containerd on cp1 was rolled back"), "{}", error.report());
    assert!(snapshot(&fake) == calm);
    assert_sound(&fake, "broken settings");
    fake.world().broken_runtime = None;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_changed(&fake, "repaired settings");
}

/// A containerd that does not run is corrected first: there are no containers to protect, and images cannot be imported
/// without it.
#[tokio::test(start_paused = true)]
async fn stopped_containerd_is_started_before_settings_are_rolled_out() {
    let (fake, inv, bundle) = other_settings().await;
    fake.world().machines.get_mut("w2").unwrap().units.get_mut("containerd.service").unwrap().active = false;
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    assert!(ids.contains(&"runtime/w2/containerd-service".to_owned()), "{ids:?}");
    assert!(ids.contains(&"settings-worker/w1/containerd".to_owned()), "{ids:?}");
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_changed(&fake, "stopped");
}
