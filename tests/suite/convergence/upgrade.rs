//! An upgrade on machines in memory.

use std::collections::BTreeMap;
use std::time::Duration;

use provision::action::Action;
use provision::bundle::{ArtifactKind, BundleManifest};
use provision::cluster::facts::{Patience, gather_settled};
use provision::core::error::Kind;
use provision::core::{Digest, PhaseId};
use provision::fake::{Cause, FakeCluster, Fault, Watch, World};
use provision::inventory::Inventory;
use provision::plan::Step;

use crate::support::operator::last_shown;
use crate::support::sweep::{Faulted, KILLS, Sweep, apply, second_apply_converges};
use crate::support::world::{
    self, INVENTORY, apply_once, assert_sound, bundle, connect, converge, copy, execute, need, plan, plan_ids, read,
    undisturbed,
};

const MORE: &str = r#"
[[hosts]]
name = "w3"
role = "worker"
address = "192.168.10.23"
[[hosts]]
name = "w4"
role = "worker"
address = "192.168.10.24"
[upgrade]
canary = 1
max_unavailable = 2
soak_s = 0
gate_timeout_s = 1
[upgrade.drain]
timeout_s = 1
[[upgrade.gates]]
name = "site"
command = "true"
"#;

/// The inventory with two workers, which are upgraded one at a time.
const FEWER: &str = r#"
[upgrade]
canary = 1
max_unavailable = 1
soak_s = 0
gate_timeout_s = 1
[upgrade.drain]
timeout_s = 1
"#;

pub fn at(version: &str) -> Inventory {
    read(&(INVENTORY.replace("1.36.2", version) + MORE))
}

pub fn with_two_workers(version: &str) -> Inventory {
    read(&(INVENTORY.replace("1.36.2", version) + FEWER))
}

/// The bundle with older images of etcd and CoreDNS.
pub fn older(inv: &Inventory) -> BundleManifest {
    let mut older = bundle(inv);
    for artifact in older.artifacts.iter_mut().filter(|a| a.kind == ArtifactKind::Image) {
        for (new, old) in [("etcd:3.6.8-0", "etcd:3.6.6-0"), ("coredns:v1.12.0", "coredns:v1.11.3")] {
            if artifact.name.ends_with(new) {
                let name = artifact.name.replace(new, old);
                *artifact = world::artifact(ArtifactKind::Image, &name, "old", &[]);
            }
        }
    }
    older
}

/// Makes the machines recognize the programs of a bundle, and need its images.
pub fn has_bundle(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest) {
    need(fake, inv, bundle);
    let version = &inv.cluster.version;
    for name in ["kubeadm", "kubelet", "kubectl"] {
        let digest = Digest::of(format!("{name} {version}").as_bytes());
        fake.world().versions.insert(digest.hex().to_owned(), version.to_string());
    }
}

/// A cluster of `old` with pods on its workers, and the bundle of `inv`, to which the cluster is to be upgraded.
pub async fn to_be_upgraded(old: &Inventory, inv: &Inventory, pods: &[(&str, &str)]) -> (FakeCluster, BundleManifest) {
    let fake = undisturbed(old, &older(old)).await;
    let new = bundle(inv);
    has_bundle(&fake, inv, &new);
    {
        let mut world = fake.world();
        world.pods.extend(pods.iter().map(|(pod, node)| ((*pod).to_owned(), (*node).to_owned())));
        world.calls = 0;
        world.log.clear();
    }
    (fake, new)
}

/// A cluster of 1.36.2 with pods on its workers, and inventory and bundle of 1.36.3.
pub async fn before() -> (FakeCluster, Inventory, BundleManifest) {
    let inv = at("1.36.3");
    let pods = [("web-1", "w1"), ("web-2", "w2"), ("web-3", "w3"), ("web-4", "w4"), ("web-5", "w4")];
    let (fake, new) = to_be_upgraded(&at("1.36.2"), &inv, &pods).await;
    fake.world().most_away = 2;
    (fake, inv, new)
}

/// Three control planes and two workers of version `from`, with the inventory and the bundle of the next minor version,
/// `to`.
async fn minor(from: &str, to: &str) -> (FakeCluster, Inventory, BundleManifest) {
    let inv = with_two_workers(to);
    let (fake, new) = to_be_upgraded(&with_two_workers(from), &inv, &[("web-1", "w1"), ("web-2", "w2")]).await;
    (fake, inv, new)
}

pub fn assert_upgraded(fake: &FakeCluster, what: &str) {
    assert_at(fake, "v1.36.3", what);
    assert_eq!(fake.world().pods.len(), 5, "{what}");
}

pub fn assert_at(fake: &FakeCluster, version: &str, what: &str) {
    assert_sound(fake, what);
    let world = fake.world();
    for name in world.machines.keys() {
        assert_eq!(world.kubelet_version(name), version, "{what}: {name}");
    }
    for name in world.etcd.keys() {
        assert_eq!(world.component_version(name, "kube-apiserver"), version, "{what}: {name}");
        assert_eq!(world.component_version(name, "etcd"), "3.6.8-0", "{what}: {name}");
    }
    assert_eq!(world.configured, version, "{what}");
    let addons = [("coredns", "v1.12.0"), ("kube-proxy", version)].map(|(a, t)| (a.to_owned(), t.to_owned()));
    assert_eq!(world.addons, BTreeMap::from(addons), "{what}");
    for (name, node) in &world.nodes {
        assert!(!node.unschedulable && node.marks.is_empty(), "{what}: {name} {node:?}");
    }
}

/// The kubeadm commands of an upgrade and the changes of the addons, in order.
fn upgrades(fake: &FakeCluster) -> Vec<String> {
    fake.world()
        .log
        .iter()
        .filter(|l| l.contains("kubeadm-upgrade") && !l.contains("left-over") && !l.ends_with(" preflight"))
        .map(|l| l.split(' ').take(4).collect::<Vec<_>>().join(" "))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn kubeadm_upgrades_the_addons_before_and_since_kubernetes_1_28() {
    for (from, to) in [("1.26.5", "1.27.4"), ("1.27.4", "1.28.2"), ("1.35.6", "1.36.3")] {
        let (fake, inv, bundle) = minor(from, to).await;
        apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{to}: {}", e.report()));
        assert_at(&fake, &format!("v{to}"), to);
        assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new(), "{to}");
        assert_eq!(upgrades(&fake).len(), 5, "{to}");
        // kubeadm upgraded the addons, so no separate step was needed.
        assert!(!fake.world().log.iter().any(|l| l.contains("upgrade-addons")), "{to}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_node_is_drained_while_the_pods_of_kube_proxy_are_replaced() {
    let (fake, inv, bundle) = minor("1.35.6", "1.36.3").await;
    fake.world().watch = Watch::new(|world: &World, _: Cause| {
        let drained = world.nodes.iter().filter(|(_, node)| node.unschedulable && world.has_old_proxies);
        drained.map(|(name, _)| format!("{name} is drained during the rollout")).collect()
    });

    converge(&fake, &inv, &bundle, 1).await.unwrap();

    assert_sound(&fake, "the upgrade");
    assert_at(&fake, "v1.36.3", "the upgrade");
}

#[tokio::test(start_paused = true)]
async fn outdated_addons_are_upgraded_in_a_separate_step() {
    let (fake, inv, bundle) = minor("1.35.6", "1.36.3").await;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    for (addon, old) in [("kube-proxy", "v1.35.6"), ("coredns", "v1.11.3")] {
        fake.world().addons.insert(addon.into(), old.into());
        let step = ["upgrade-control-plane/cp1/addons", "verify/cp1/pod-network"];
        assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), step, "{addon}");
        converge(&fake, &inv, &bundle, 1).await.unwrap();
        assert_at(&fake, "v1.36.3", addon);
    }
    // A cluster may have no kube-proxy, when the inventory says so.
    fake.world().addons.remove("kube-proxy");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap()[0], "dns/cp1/kube-proxy");
    let mut inv = inv;
    inv.kubeadm.skip_phases.push("addon/kube-proxy".into());
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn addons_are_upgraded_after_a_reboot_during_any_control_plane_upgrade() {
    let (start, inv, bundle) = minor("1.35.6", "1.36.3").await;
    let sweep = Sweep::new("minor upgrade", &start, &[Fault::Reboot], apply(&inv, &bundle)).await;
    let log = sweep.reference.world().log.clone();
    let runs_kubeadm = |logged: usize| log.get(logged).is_some_and(|line| line.ends_with(" rest"));
    let mut sweep = sweep.only(|call| call.restarted || runs_kubeadm(call.logged)).unsampled();
    let mut repeated = std::collections::BTreeSet::new();
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &bundle, 2).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_at(&fake, "v1.36.3", &what);
        let upgrades = upgrades(&fake);
        let is_repeated = |plane: &&str| upgrades.iter().filter(|line| line.starts_with(*plane)).count() > 1;
        repeated.extend(["cp1", "cp2", "cp3"].into_iter().filter(is_repeated));
    }
    assert_eq!(repeated.len(), 3, "faults met only the upgrades of {repeated:?}");
}

#[tokio::test(start_paused = true)]
async fn cordoned_control_plane_is_first_when_an_interrupted_upgrade_gets_another_version() {
    let (start, inv, bundle) = minor("1.35.6", "1.36.2").await;
    let sweep = Sweep::new("minor upgrade", &start, &[Fault::KillAfterEffect], apply(&inv, &bundle)).await;
    let log = sweep.reference.world().log.clone();
    let cordons = |logged: usize| log.get(logged).is_some_and(|line| line.contains(": cordon cp2 "));
    let mut sweep = sweep.only(|call| call.changed && cordons(call.logged)).unsampled();
    let Faulted { fake, .. } = sweep.next_fault().await.unwrap();
    assert!(fake.world().nodes["cp2"].unschedulable);
    let (_, inv, bundle) = minor("1.35.6", "1.36.3").await;
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let at = |step: &str| ids.iter().position(|id| *id == format!("upgrade-control-plane/{step}")).unwrap();
    assert!(at("cp2/uncordon") < at("cp1/cordon"), "{ids:?}");
}

#[tokio::test(start_paused = true)]
async fn minor_upgrade_converges_after_a_reboot_of_a_control_plane() {
    let (start, inv, bundle) = minor("1.35.6", "1.36.3").await;
    let sweep = Sweep::new("minor upgrade", &start, &[Fault::Reboot], apply(&inv, &bundle)).await;
    let mut sweep = sweep.only(|call| call.host.starts_with("cp") && !call.restarted);
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &bundle, 2).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_at(&fake, "v1.36.3", &what);
    }
}

#[tokio::test(start_paused = true)]
async fn minor_upgrade_killed_after_any_change_converges_in_the_second_run() {
    for (from, to) in [("1.35.6", "1.36.3"), ("1.26.5", "1.27.4")] {
        let (start, inv, bundle) = minor(from, to).await;
        let check = |fake: &FakeCluster, what: &str| assert_at(fake, &format!("v{to}"), what);
        second_apply_converges(&start, &inv, &bundle, &KILLS, check).await;
    }
}

/// The steps of a plan without the omitted ones. A step that needs an omitted step gets the needs of that step.
fn without(steps: &[Step], omit: impl Fn(&Step) -> bool) -> Vec<Step> {
    let (omitted, mut others): (Vec<_>, Vec<_>) = steps.iter().cloned().partition(omit);
    for step in &mut others {
        while let Some(at) = step.needs.iter().position(|id| omitted.iter().any(|o| o.id == *id)) {
            let id = step.needs.swap_remove(at);
            step.needs.extend(omitted.iter().filter(|o| o.id == id).flat_map(|o| o.needs.clone()));
        }
    }
    others
}

#[tokio::test(start_paused = true)]
async fn next_control_plane_is_upgraded_only_after_the_kubelet_restarted_static_pods() {
    let (fake, mut inv, bundle) = minor("1.35.6", "1.36.3").await;
    inv.upgrade.gate_timeout_s = 300;
    let hosts = connect(&fake, &inv).await.unwrap();
    let steps = plan(&inv, &bundle, &hosts).await.unwrap();
    assert_eq!(steps.iter().filter(|s| matches!(s.action, Action::WaitStaticPods(_))).count(), 3);
    // The first probes are answered before the kubelet restarts its pods.
    fake.world().static_pods_probe_s = Some(2);
    // The probe of the members may find one that is down by chance, so the wait must suffice without that probe.
    let mut waiting = without(&steps, |s| s.id.ends_with("/etcd-again"));
    // The engine has the same probe before each turn, but not in this phase.
    for step in waiting.iter_mut().filter(|s| s.phase == PhaseId::UpgradeControlPlane) {
        step.phase = PhaseId::Snapshot;
    }
    let careless = without(&waiting, |s| matches!(s.action, Action::WaitStaticPods(_)));
    for (steps, loses_quorum) in [(waiting, false), (careless, true)] {
        let fake = copy(&fake);
        let result = execute(&inv, connect(&fake, &inv).await.unwrap(), steps).await;
        let violations = fake.world().violations.join("; ");
        let lost = violations.contains("etcd lost its quorum while kubelets restarted static pods");
        assert_eq!(lost, loses_quorum, "{violations}");
        assert!(loses_quorum || result.is_ok(), "{result:?}");
    }
    let hosts = connect(&fake, &inv).await.unwrap();
    execute(&inv, hosts, steps).await.unwrap();
    assert_at(&fake, "v1.36.3", "with the wait");
}

#[tokio::test(start_paused = true)]
async fn two_members_of_etcd_are_never_restarted_by_their_kubelets_at_once() {
    let [old, mut inv] = ["1.35.6", "1.36.3"].map(|version| {
        let mut inv = with_two_workers(version);
        inv.hosts.retain(|host| host.name != "cp3");
        inv
    });
    let (fake, bundle) = to_be_upgraded(&old, &inv, &[]).await;
    (inv.upgrade.gate_timeout_s, fake.world().static_pods_probe_s) = (300, Some(2));
    let steps = plan(&inv, &bundle, &connect(&fake, &inv).await.unwrap()).await.unwrap();
    let waiting = ["cordon", "/drain", "/version", "/settled", "/healthy-again", "/etcd-again"];
    let mut careless = without(&steps, |s| waiting.iter().any(|end| s.id.ends_with(end)));
    // The engine has its own probes before each turn, but not in this phase.
    careless.iter_mut().for_each(|step| step.phase = PhaseId::Snapshot);

    let other = copy(&fake);
    execute(&inv, connect(&other, &inv).await.unwrap(), careless).await.unwrap_err();
    // The time of the world passes only with calls.
    let _ = apply_once(&other, &inv, &bundle).await;
    apply_once(&fake, &inv, &bundle).await.unwrap();

    assert_at(&fake, "v1.36.3", "with the waits");
    let violations = other.world().violations.join("; ");
    assert!(violations.contains("etcd lost its quorum while kubelets restarted static pods"), "{violations}");
}

#[tokio::test(start_paused = true)]
async fn worker_is_drained_only_when_the_clients_of_the_only_api_server_watch_again() {
    let [old, mut inv] = ["1.35.6", "1.36.3"].map(|version| {
        let mut inv = with_two_workers(version);
        inv.hosts.retain(|host| !["cp2", "cp3"].contains(&host.name.as_str()));
        inv
    });
    let (fake, bundle) = to_be_upgraded(&old, &inv, &[("web-1", "w1")]).await;
    (inv.upgrade.gate_timeout_s, fake.world().static_pods_probe_s) = (300, Some(2));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_at(&fake, "v1.36.3", "one control plane");
}

#[tokio::test(start_paused = true)]
async fn drain_that_the_api_cuts_off_is_repeated_and_forces_no_pod_out() {
    let (fake, mut inv, bundle) = before().await;
    (inv.upgrade.drain.timeout_s, inv.upgrade.drain.unfinished) = (60, provision::inventory::Unfinished::Force);
    fake.world().cut_drains = 8;
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_upgraded(&fake, "drains that were cut off");
    let world = fake.world();
    assert!(
        world.cut_drains == 0 && !world.log.iter().any(|line| line.contains(" delete default/")),
        "{:#?}",
        world.log
    );
}

#[tokio::test(start_paused = true)]
async fn patch_upgrade_completes_and_the_next_plan_is_empty() {
    let (fake, inv, bundle) = before().await;
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_upgraded(&fake, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
    let upgrades = upgrades(&fake);
    assert_eq!(
        upgrades[..3],
        [
            "cp1: kubeadm-upgrade apply v1.36.3",
            "cp2: kubeadm-upgrade node v1.36.3",
            "cp3: kubeadm-upgrade node v1.36.3"
        ]
    );
    assert_eq!(upgrades[3], "w1: kubeadm-upgrade node v1.36.3", "the canary is the first worker");
    assert_eq!(upgrades.len(), 7);
}

#[tokio::test(start_paused = true)]
async fn patch_upgrade_killed_after_any_change_converges_in_the_second_run() {
    let (start, inv, bundle) = before().await;
    second_apply_converges(&start, &inv, &bundle, &KILLS, assert_upgraded).await;
}

#[tokio::test(start_paused = true)]
async fn unread_result_of_an_earlier_upgrade_is_not_used_for_the_next_upgrade() {
    let (fake, inv, bundle) = minor("1.35.6", "1.36.3").await;
    for (host, status) in [("cp1", "0\n"), ("cp2", "1\n"), ("w1", "0\n")] {
        let path = "/run/provision/provision-kubeadm-upgrade.exit";
        fake.world().machines.get_mut(host).unwrap().write(path, status.as_bytes(), 0o600, 1);
    }
    converge(&fake, &inv, &bundle, 1).await.unwrap_or_else(|e| panic!("{e}"));
    assert_at(&fake, "v1.36.3", "after a killed run");
}

/// `kubeadm upgrade` continues after provision was killed, and stops the only API server for a while.
#[tokio::test(start_paused = true)]
async fn gathering_facts_waits_for_the_kubeadm_upgrade_of_a_killed_run() {
    let mut inv = world::inventory();
    inv.hosts.retain(|h| h.name == "cp1");
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    let unit = "provision-kubeadm-upgrade.service";
    fake.world().restarting.insert("cp1".into());
    fake.world().machines.get_mut("cp1").unwrap().start(unit, 1);
    let hosts = connect(&fake, &inv).await.unwrap();
    let patience = |s| Patience { upgrade: Duration::from_secs(s), answer: Duration::ZERO };
    let late = gather_settled(&inv, &hosts, 5, patience(0), |_| panic!("the limit is over")).await.unwrap();
    assert_eq!(late.api_host, None);
    let upgrade_ends = |reason: &str| {
        assert_eq!(reason, "waiting for `kubeadm upgrade` on cp1, which an earlier run started");
        let mut world = fake.world();
        world.restarting.clear();
        world.machines.get_mut("cp1").unwrap().units.remove(unit);
    };
    let facts = gather_settled(&inv, &hosts, 5, patience(20), upgrade_ends).await.unwrap();
    assert_eq!(facts.api_host.as_deref(), Some("cp1"));
}

#[tokio::test(start_paused = true)]
async fn canary_with_a_failed_gate_is_rolled_back_and_stops_the_upgrade() {
    let (fake, inv, bundle) = before().await;
    fake.world().gate_closed = true;
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Failed);
    assert!(
        error.report().contains("gate site") && error.report().contains("w1 was rolled back to v1.36.2"),
        "{}",
        error.report()
    );
    {
        let world = fake.world();
        for (name, version) in [("cp1", "v1.36.3"), ("w1", "v1.36.2"), ("w2", "v1.36.2"), ("w4", "v1.36.2")] {
            assert_eq!(world.kubelet_version(name), version, "{name}");
        }
        assert!(world.nodes.values().all(|n| !n.unschedulable && n.marks.is_empty()));
    }
    assert_sound(&fake, "closed gate");
    fake.world().gate_closed = false;
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_upgraded(&fake, "opened gate");
}

#[tokio::test(start_paused = true)]
async fn worker_whose_new_kubelet_does_not_start_is_rolled_back() {
    let (fake, inv, bundle) = before().await;
    let kubelet = Digest::of(b"kubelet 1.36.3").hex().to_owned();
    // This kubelet works on the control planes.
    fake.world().broken_kubelets.insert(format!("{kubelet}@w1"));
    let error = apply_once(&fake, &inv, &bundle).await.unwrap_err();
    assert!(error.report().contains("w1 was rolled back to v1.36.2"), "{}", error.report());
    assert_eq!(fake.world().kubelet_version("w1"), "v1.36.2");
    assert!(fake.world().ready("w1"));
    assert_sound(&fake, "broken kubelet");
    fake.world().broken_kubelets.clear();
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_upgraded(&fake, "repaired kubelet");
}

#[tokio::test(start_paused = true)]
async fn new_settings_start_with_the_new_version_and_broken_ones_are_rolled_back() {
    let (fake, mut inv, bundle) = minor("1.35.6", "1.36.3").await;
    inv.apiserver.extra_args.insert("v".into(), "4".into());
    let api_server = || fake.world().machines["cp1"].text("/etc/kubernetes/manifests/kube-apiserver.yaml");
    let before = api_server();
    fake.world().broken_arguments.insert("v=4".into());
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("cp1 runs the previous Kubernetes with the previous settings again"), "{said}");
    assert_eq!(api_server(), before);
    fake.world().broken_arguments.clear();
    fake.world().log.clear();
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert!(api_server().contains("--v=4") && api_server().contains(":v1.36.3"));
    assert_eq!(fake.world().log.iter().filter(|line| line.contains(": control-plane-settings ")).count(), 3);
    assert_at(&fake, "v1.36.3", "with new settings");
}

#[tokio::test(start_paused = true)]
async fn upgrade_with_a_new_etcd_image_plans_no_change_of_settings() {
    let (fake, inv, bundle) = minor("1.35.6", "1.36.3").await;
    let steps = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let settings: Vec<&String> = steps.iter().filter(|id| id.starts_with("settings-")).collect();
    assert_eq!(settings, Vec::<&String>::new());
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    // Another image of etcd without an upgrade is a change of settings that restarts etcd.
    let mut inv = inv;
    inv.etcd.image_tag = Some("3.6.9-0".into());
    let steps = plan_ids(&fake, &inv, &bundle).await.unwrap();
    for plane in ["cp1", "cp2", "cp3"] {
        assert!(steps.contains(&format!("settings-control-plane/{plane}/control-plane")), "{steps:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_upgrade_reports_the_log_of_the_failed_container() {
    let (fake, inv, bundle) = minor("1.35.6", "1.36.3").await;
    {
        let mut world = fake.world();
        world.broken_upgrades.insert("cp2".into(), "timed out waiting for the condition\n".into());
        let said = "== etcd, which does not run (/var/log/pods/x/etcd/1.log)\nunknown flag: --x\u{1b}[2J\n";
        world.evidence.insert("why".into(), said.into());
        world.evidence.insert("why-job".into(), "not asked for\n".into());
    }
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("== etcd, which does not run") && said.contains("unknown flag: --x\\u001b[2J"), "{said}");
    assert!(
        said.contains("timed out waiting") && !said.contains('\u{1b}') && !said.contains("not asked for"),
        "{said}"
    );
    {
        let mut world = fake.world();
        let said =
            "[ERROR CreateJob]: Job \"upgrade-health-check-1\" in the namespace \"kube-system\" did not complete\n";
        world.broken_upgrades.insert("cp2".into(), said.into());
        let events = "== events of the job\nupgrade-health-check-1-x Failed: ErrImagePull\n";
        world.evidence.insert("why-job".into(), events.into());
    }
    let said = apply_once(&fake, &inv, &bundle).await.unwrap_err().report();
    assert!(said.contains("ErrImagePull") && said.contains("did not complete") && !said.contains("--x"), "{said}");
    fake.world().broken_upgrades.clear();
    // A job that is only late gets further tries.
    fake.world().late_jobs = 2;
    let result = apply_once(&fake, &inv, &bundle).await;
    let shown = last_shown(&result);
    result.unwrap();
    assert!(shown.contains("did not complete: try 2 of 3") && shown.contains("try 3 of 3"), "{shown}");
    assert_at(&fake, "v1.36.3", "repaired");
}

#[tokio::test(start_paused = true)]
async fn upgrade_says_when_kube_proxy_did_not_wait_for_coredns() {
    let (fake, inv, bundle) = minor("1.35.6", "1.36.3").await;
    let output = "[addons] Applied essential addon: CoreDNS\n[provision] CoreDNS has not settled\n";
    fake.world().upgrade_outputs.insert("cp3".into(), output.into());

    let result = apply_once(&fake, &inv, &bundle).await;

    let shown = last_shown(&result);
    result.unwrap();
    let warning = r#""step":"upgrade-control-plane/cp3/kubeadm-upgrade","text":"Warning: the rollout of CoreDNS"#;
    assert!(shown.contains(warning) && shown.matches("DNS queries can fail").count() == 1, "{shown}");
    assert_at(&fake, "v1.36.3", "without the wait");
}

#[tokio::test(start_paused = true)]
async fn running_cluster_gets_the_limit_of_open_files_without_a_restart() {
    use provision::core::node_paths::CONTAINERD_LIMITS;

    let inv = world::inventory();
    let (fake, parts) = (undisturbed(&inv, &bundle(&inv)).await, bundle(&inv));
    fake.world().machines.get_mut("w1").unwrap().files.remove(CONTAINERD_LIMITS).unwrap();
    fake.world().log.clear();

    converge(&fake, &inv, &parts, 1).await.unwrap();
    let world = fake.world();
    assert!(world.machines["w1"].text(CONTAINERD_LIMITS).contains("\nLimitNOFILE=1048576\n"));
    let calls: Vec<&String> = world.log.iter().filter(|line| line.contains("containerd.service yes")).collect();
    assert!(matches!(calls[..], [call] if call.contains("yes start")), "{calls:?}");
}
