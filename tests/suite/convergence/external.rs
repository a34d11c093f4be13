//! An external etcd that `provision` builds: after any failure, running apply again converges, and once etcd serves, it
//! never loses its quorum.

use provision::bundle::{ArtifactKind, BundleManifest};
use provision::core::Digest;
use provision::fake::{FakeCluster, Fault};
use provision::inventory::Inventory;

use crate::support::operator::{Command, run};
use crate::support::sweep::{Faulted, KILLS, KILLS_AND_CUTS, Sweep, apply};
use crate::support::world::{apply_once, assert_sound, bundle, connect, converge, fresh, need, plan, plan_ids, read};

const UNIT: &str = "provision-etcd.service";

/// A small cluster. What it has in common with other clusters is tested with those.
pub const INVENTORY: &str = r#"
[cluster]
name = "lab"
version = "1.36.2"
[endpoint]
mode = "first-node"
[etcd]
mode = "external"
hosts = ["e1", "e2", "e3"]
[verify]
timeout_s = 5
[defaults]
user = "root"
key_file = "/k"
[[hosts]]
name = "cp1"
role = "both"
address = "192.168.10.11"
[[hosts]]
name = "e1"
role = "etcd"
address = "192.168.10.31"
[[hosts]]
name = "e2"
role = "etcd"
address = "192.168.10.32"
[[hosts]]
name = "e3"
role = "etcd"
address = "192.168.10.33"
"#;

pub fn inventory() -> Inventory {
    read(INVENTORY)
}

pub fn parts(inv: &Inventory) -> BundleManifest {
    let mut bundle = bundle(inv);
    bundle.artifacts.retain(|a| !a.name.contains("/etcd:") && a.kind != ArtifactKind::Package);
    bundle.addons.clear();
    let etcd = bundle.artifacts.iter_mut().find(|a| a.name == "etcd").unwrap();
    let mut program = etcd.members[0].clone();
    program.path = "etcd-v3/etcd".into();
    program.digest = Digest::of(b"etcd");
    etcd.members.push(program);
    bundle
}

pub async fn installed_cluster(inv: &Inventory, bundle: &BundleManifest) -> FakeCluster {
    let fake = fresh(inv, bundle);
    apply_once(&fake, inv, bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    fake
}

fn assert_complete(fake: &FakeCluster, what: &str) {
    assert_sound(fake, what);
    let world = fake.world();
    assert_eq!(world.etcd.keys().collect::<Vec<_>>(), ["e1", "e2", "e3"], "{what}");
    assert!(world.etcd.keys().all(|n| world.etcd_up(n)), "{what}");
    assert_eq!(world.nodes.len(), 1, "{what}: hosts of etcd are no nodes");
    for (name, m) in &world.machines {
        let ca_key = m.has("/etc/provision/etcd/ca.key");
        assert_eq!(ca_key, name.starts_with('e'), "{what}: the CA's key on {name}");
        let (client, kubelet) =
            (m.has("/etc/provision/etcd-client/apiserver-etcd-client.crt"), m.has("/usr/local/bin/kubelet"));
        assert_eq!((client, kubelet), (name.starts_with('c'), !name.starts_with('e')), "{what}: {name}");
        assert!(m.files.iter().all(|(p, f)| !p.ends_with(".key") || f.mode == 0o600), "{what}: {name}");
    }
}

#[tokio::test(start_paused = true)]
async fn external_etcd_is_installed_and_the_next_plan_is_empty() {
    let inv = inventory();
    let bundle = parts(&inv);
    let fake = installed_cluster(&inv, &bundle).await;
    assert_complete(&fake, "built");
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn installation_with_external_etcd_converges_after_a_fault_at_any_call() {
    let inv = inventory();
    let bundle = parts(&inv);
    let mut sweep =
        Sweep::new("install with external etcd", &fresh(&inv, &bundle), &KILLS_AND_CUTS, apply(&inv, &bundle)).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &bundle, 2).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_complete(&fake, &what);
    }
}

/// The changes that a new argument causes, in order. The run is killed after every change.
#[tokio::test(start_paused = true)]
async fn changed_argument_restarts_external_etcd_members_one_at_a_time() {
    let inv = inventory();
    let bundle = parts(&inv);
    let mut other = inv.clone();
    other.etcd.extra_args.insert("heartbeat-interval".into(), "200".into());
    let fake = installed_cluster(&inv, &bundle).await;
    let hosts = connect(&fake, &other).await.unwrap();
    let steps = plan(&other, &bundle, &hosts).await.unwrap();
    let ids: Vec<&str> = steps.iter().map(|s| s.id.as_str()).collect();
    let restarts: Vec<&str> =
        ids.iter().filter(|id| id.contains("/service") || id.contains("/health")).copied().collect();
    let wanted = [
        "etcd/e1/health",
        "etcd/e1/service",
        "etcd/e1/health-after",
        "etcd/e2/service",
        "etcd/e2/health-after",
        "etcd/e3/service",
        "etcd/e3/health-after",
    ];
    assert_eq!(restarts, wanted);
    let mut sweep = Sweep::new("settings of external etcd", &fake, &KILLS, apply(&other, &bundle)).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &other, &bundle, 1).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_complete(&fake, &what);
    }
    assert_complete(&sweep.reference, "changed");
}

fn lose(fake: &FakeCluster, name: &str) {
    let mut world = fake.world();
    let m = world.machines.get_mut(name).unwrap();
    m.remove_below("/var/lib/provision-etcd");
    m.units.get_mut(UNIT).unwrap().active = false;
}

/// A member that lost its disk joins etcd again. The run is killed after every change.
#[tokio::test(start_paused = true)]
async fn external_etcd_member_that_lost_its_data_joins_again() {
    let inv = inventory();
    let bundle = parts(&inv);
    let fake = installed_cluster(&inv, &bundle).await;
    lose(&fake, "e2");
    let mut sweep = Sweep::new("lost member of external etcd", &fake, &KILLS, apply(&inv, &bundle)).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &bundle, 1).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_complete(&fake, &what);
    }
    assert_complete(&sweep.reference, "entered");
    assert_eq!(plan_ids(&sweep.reference, &inv, &bundle).await.unwrap(), Vec::<String>::new());
}

/// The inventory in which three control planes run the members.
fn on_control_planes() -> Inventory {
    let text = ["cp1", "cp2", "cp3"]
        .iter()
        .zip(["e1", "e2", "e3"])
        .fold(INVENTORY.to_owned(), |t, (to, from)| t.replace(&format!("\"{from}\""), &format!("\"{to}\"")));
    let text = text.replace("role = \"etcd\"", "role = \"control-plane\"").replace("first-node", "haproxy");
    // Removes the host that is the control plane in the other tests.
    let mut parts_of = text.splitn(3, "[[hosts]]");
    let (head, rest) = (parts_of.next().unwrap(), parts_of.nth(1).unwrap());
    read(&format!("{head}[[hosts]]{rest}"))
}

/// A running cluster whose three control planes run the members as units.
pub async fn with_units_on_control_planes() -> (FakeCluster, Inventory, BundleManifest) {
    let inv = on_control_planes();
    let bundle = parts(&inv);
    (installed_cluster(&inv, &bundle).await, inv, bundle)
}

/// A running cluster whose members run on three hosts of their own.
pub async fn on_own_hosts() -> (FakeCluster, Inventory, BundleManifest) {
    let inv = inventory();
    let bundle = parts(&inv);
    (installed_cluster(&inv, &bundle).await, inv, bundle)
}

/// The control planes run this etcd, and a failed init or join never costs a member.
#[tokio::test(start_paused = true)]
async fn external_etcd_on_control_planes_keeps_all_members_after_any_fault() {
    let names = ["cp1", "cp2", "cp3"];
    let inv = on_control_planes();
    let bundle = parts(&inv);
    let check = |fake: &FakeCluster, what: &str| {
        assert_sound(fake, what);
        let world = fake.world();
        assert_eq!(world.etcd.keys().collect::<Vec<_>>(), names, "{what}");
        assert!(names.iter().all(|n| world.etcd_up(n) && world.api_up(n)), "{what}");
    };
    let mut sweep = Sweep::new(
        "install with external etcd",
        &fresh(&inv, &bundle),
        &[Fault::KillAfterEffect, Fault::Reboot],
        apply(&inv, &bundle),
    )
    .await
    .thinned(3);
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &bundle, 3).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        check(&fake, &what);
    }
    check(&sweep.reference, "built");
}

/// An upgrade of Kubernetes: the snapshot is saved through the control plane, and etcd itself does not change.
#[tokio::test(start_paused = true)]
async fn kubernetes_upgrade_does_not_change_external_etcd() {
    let old = inventory();
    let fake = installed_cluster(&old, &parts(&old)).await;
    let inv = read(&INVENTORY.replace("1.36.2", "1.36.3"));
    let new = parts(&inv);
    need(&fake, &inv, &new);
    for name in ["kubeadm", "kubelet", "kubectl"] {
        let digest = Digest::of(format!("{name} 1.36.3").as_bytes());
        fake.world().versions.insert(digest.hex().to_owned(), "1.36.3".into());
    }
    let ids = plan_ids(&fake, &inv, &new).await.unwrap();
    assert!(ids.contains(&"snapshot/cp1/etcd".to_owned()), "{ids:?}");
    assert!(!ids.iter().any(|id| id.starts_with("etcd/")), "{ids:?}");
    apply_once(&fake, &inv, &new).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_complete(&fake, "upgraded");
    assert_eq!(plan_ids(&fake, &inv, &new).await.unwrap(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn external_etcd_member_missing_in_the_inventory_is_refused() {
    let inv = inventory();
    let bundle = parts(&inv);
    let fake = installed_cluster(&inv, &bundle).await;
    let mut other = inv.clone();
    other.etcd.hosts.pop();
    other.hosts.retain(|h| h.name != "e3");
    let error = plan_ids(&fake, &other, &bundle).await.unwrap_err();
    assert_eq!(error.kind(), provision::core::error::Kind::Refused);
    assert!(error.to_string().contains("e3"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn start_without_a_control_plane_starts_etcd_and_lets_other_commands_run() {
    let inv = inventory();
    let bundle = parts(&inv);
    let fake = installed_cluster(&inv, &bundle).await;
    let stop = provision::plan::Stopping { snapshot: false, grace_s: 1, power_off: false };
    run(&fake, &inv, &Command::Stop(stop)).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let empty = fresh(&inv, &bundle).world().machines["cp1"].clone();
    fake.world().machines.insert("cp1".into(), empty);
    fake.world().machines.get_mut("e3").unwrap().remove_below("/var/lib/provision-etcd");
    let said = run(&fake, &inv, &Command::Start).await.unwrap_err().report();
    assert!(said.contains("no control plane of cluster lab is there") && said.contains("etcd restore"), "{said}");
    let world = fake.world();
    assert!(world.machines.values().all(|machine| !machine.has(provision::core::node_paths::STOPPED)));
    assert!(["e1", "e2"].iter().all(|name| world.machines[*name].units[UNIT].active));
}
