//! Nodes leave the cluster and are replaced, whether they are alive or dead, and whatever fails in the meantime.

use provision::bundle::BundleManifest;
use provision::core::error::{Error, Kind, Result};
use provision::fake::{Cause, FakeCluster, Machine, Watch, World};
use provision::inventory::Inventory;
use provision::ops::Reset;
use provision::plan::without;

use crate::support::operator::{leave, operate};
use crate::support::sweep::{Faulted, KILLS, Sweep, USUAL};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, converge, copy, need, plan_ids, read, snapshot,
};

const SPARE: &str = "[[hosts]]\nname = \"cp4\"\nrole = \"control-plane\"\naddress = \"192.168.10.14\"\n";

/// The inventory with the spare host in the place of `old`, in addition to all others (`""`), or without it (`-`).
pub fn inventory(old: &str) -> Inventory {
    let mut inv = read(&format!("{INVENTORY}{SPARE}"));
    inv.hosts.retain(|h| h.name != old && (old != "-" || h.name != "cp4"));
    inv
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|n| (*n).to_owned()).collect()
}

/// A complete cluster of 3 control planes and 2 workers with a pod on every worker, and a spare host without
/// Kubernetes.
pub async fn whole() -> (FakeCluster, BundleManifest) {
    let inv = inventory("-");
    let bundle = bundle(&inv);
    let fake = FakeCluster::new(&inventory("").nodes(), &inv.cluster.version);
    need(&fake, &inv, &bundle);
    fake.world().control_planes = 3;
    apply_once(&fake, &inv, &bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    for (pod, node) in [("web-1", "w1"), ("web-2", "w2")] {
        fake.world().pods.insert(pod.into(), node.into());
    }
    (fake, bundle)
}

/// The number of members of etcd, and the number of nodes.
fn count(fake: &FakeCluster) -> (usize, usize) {
    let world = fake.world();
    (world.etcd.len(), world.nodes.len())
}

async fn remove(fake: &FakeCluster, bundle: &BundleManifest, gone: &[&str]) -> Result<()> {
    leave(fake, &inventory("-"), bundle, gone, None).await
}

async fn replace(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest, old: &str) -> Result<()> {
    // A host that leaves the cluster does not need its images.
    fake.world().needed_images.remove(old);
    leave(fake, inv, bundle, &[old], Some("cp4")).await
}

/// Checks that the node is removed everywhere, and that the others match an inventory without it. A host that the
/// inventory does not list keeps its files.
async fn assert_removed(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest, old: &str, what: &str) {
    let rest = &without(inv, &names(&[old])).unwrap();
    assert_sound(fake, what);
    assert_eq!(plan_ids(fake, rest, bundle).await.unwrap(), Vec::<String>::new(), "{what}");
    let world = fake.world();
    let unlisted = !inv.hosts.iter().any(|h| h.name == old);
    let wanted: Vec<String> = rest.control_planes().into_iter().map(|n| n.name).collect();
    let mut members: Vec<String> = world.etcd.keys().cloned().collect();
    members.sort_by_key(|n| wanted.iter().position(|w| w == n));
    assert_eq!(members, wanted, "{what}");
    assert!(!world.nodes.contains_key(old) && !world.cluster_status.contains(&format!(" {old}:")), "{what}");
    assert!(!world.pods.values().any(|on| on == old), "{what}: {:?}", world.pods);
    for (name, m) in world.machines.iter().filter(|(name, _)| !(unlisted && *name == old)) {
        let ours = m.files.keys().any(|f| f.contains("provision") || f.contains("kubernetes"));
        assert_eq!(ours, rest.hosts.iter().any(|h| h.name == *name) || m.dead, "{what}: {name}");
        let text = m.text("/etc/provision/haproxy.cfg");
        assert!(m.dead || !text.contains(&format!(" {old} ")), "{what}: {name} sends to {old}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_remove_removes_a_worker_and_a_control_plane() {
    let (fake, bundle) = whole().await;
    for gone in ["w1", "cp1"] {
        let fake = copy(&fake);
        remove(&fake, &bundle, &[gone]).await.unwrap_or_else(|e| panic!("{gone}: {}", e.report()));
        assert_removed(&fake, &inventory("-"), &bundle, gone, gone).await;
        assert_eq!(fake.world().pods.len(), 2, "{gone}: a pod was lost");
        let before = snapshot(&fake);
        remove(&fake, &bundle, &[gone]).await.unwrap();
        assert_eq!(snapshot(&fake), before, "{gone}: a second run changes nothing");
    }
}

#[tokio::test(start_paused = true)]
async fn other_nodes_keep_the_route_to_a_node_until_its_host_is_reset() {
    let (fake, bundle) = whole().await;
    for gone in ["w1", "cp3"] {
        let fake = copy(&fake);
        let address = inventory("-").hosts.iter().find(|host| host.name == gone).unwrap().address.to_string();
        let has_route = move |world: &World| {
            String::from_utf8_lossy(&world.machines["w2"].files["/etc/provision/network.conf"].content)
                .contains(&address)
        };
        let watched = has_route.clone();
        fake.world().watch = Watch::new(move |world: &World, _: Cause| {
            let serves = world.machines[gone].units.get("kubelet.service").is_some_and(|unit| unit.active);
            if serves && !watched(world) {
                vec![format!("w2 has no route to {gone}, which serves")]
            } else {
                Vec::new()
            }
        });

        remove(&fake, &bundle, &[gone]).await.unwrap_or_else(|e| panic!("{gone}: {}", e.report()));

        assert_removed(&fake, &inventory("-"), &bundle, gone, gone).await;
        assert!(!has_route(&fake.world()), "{gone}");
    }
}

/// `reset --host w1 --no-drain`
fn without_drain(inv: &Inventory) -> Reset {
    let mut reset = Reset::new(inv, Some(&names(&["w1"]))).unwrap();
    reset.no_drain = true;
    reset
}

#[tokio::test(start_paused = true)]
async fn pods_that_no_drain_has_moved_are_deleted_before_the_kubelet_of_their_host_stops() {
    let (fake, _) = whole().await;
    fake.world().watch = Watch::new(|world: &World, _: Cause| {
        let serves = world.machines["w1"].units.get("kubelet.service").is_some_and(|unit| unit.active);
        let is_endpoint = world.pods.contains_key("web-1");
        if is_endpoint && !serves { vec!["web-1 has ended and is still an endpoint".into()] } else { Vec::new() }
    });

    let inv = inventory("-");
    fake.world().may_go.insert("w1".into());
    operate(&fake, &inv, without_drain(&inv)).await.unwrap();

    assert_sound(&fake, "w1 is reset");
    assert_eq!(Vec::from_iter(fake.world().pods.keys()), ["web-2"]);
}

#[tokio::test(start_paused = true)]
async fn host_is_reset_although_a_webhook_never_answers_the_deletion_of_its_pods() {
    let (fake, _) = whole().await;
    let inv = inventory("-");
    fake.world().endless = Some("delete pods");
    fake.world().may_go.insert("w1".into());

    operate(&fake, &inv, without_drain(&inv)).await.unwrap();

    assert_sound(&fake, "w1 is reset");
    assert!(fake.world().pods.contains_key("web-1"), "the deletion has ended");
    assert!(!fake.world().machines["w1"].units.get("kubelet.service").is_some_and(|unit| unit.active));
}

#[tokio::test(start_paused = true)]
async fn node_remove_continues_as_its_hint_says_after_a_webhook_has_kept_the_pods() {
    let (fake, bundle) = whole().await;
    fake.world().machines.get_mut("w1").unwrap().dead = true;
    fake.world().endless = Some("delete pods --all-namespaces");

    let report = remove(&fake, &bundle, &["w1"]).await.unwrap_err().report();
    assert!(report.contains("a webhook that does not answer, and run the same command again"), "{report}");

    fake.world().endless = None;
    remove(&fake, &bundle, &["w1"]).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_removed(&fake, &inventory("-"), &bundle, "w1", "the webhook answers").await;
}

#[tokio::test(start_paused = true)]
async fn node_remove_evicts_only_while_a_controller_manager_leads() {
    let (fake, bundle) = whole().await;
    let now_s = fake.world().seconds;
    fake.world().leaderless_until_s = now_s + 150;

    remove(&fake, &bundle, &["w1"]).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_removed(&fake, &inventory("-"), &bundle, "w1", "a new leader").await;
}

#[tokio::test(start_paused = true)]
async fn node_remove_is_refused_for_a_node_with_pods_without_a_controller() {
    let (fake, bundle) = whole().await;
    fake.world().bare.insert("web-1".into());
    let before = snapshot(&fake);
    let error = remove(&fake, &bundle, &["w1"]).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    assert!(error.report().contains("web-1 on w1 would stay down: it has no controller"), "{}", error.report());
    assert_eq!(snapshot(&fake), before);
    assert!(!fake.world().nodes["w1"].unschedulable);
    // Pods on a node that stays do not matter.
    remove(&fake, &bundle, &["w2"]).await.unwrap_or_else(|e| panic!("{}", e.report()));
}

#[tokio::test(start_paused = true)]
async fn node_remove_deletes_the_control_plane_from_the_cluster_status_of_kubeadm() {
    let (fake, bundle) = whole().await;
    let entry = |n: u8| format!("  cp{n}:\n    advertiseAddress: 192.168.10.1{n}\n    bindPort: 6443\n");
    fake.world().cluster_status = format!("apiEndpoints:\n{}{}{}kind: ClusterStatus\n", entry(1), entry(2), entry(3));
    remove(&fake, &bundle, &["cp2"]).await.unwrap();
    let wanted = format!("apiEndpoints:\n{}{}kind: ClusterStatus\n", entry(1), entry(3));
    assert_eq!(fake.world().cluster_status, wanted);
}

/// After each fault, a second run of the command must end like an
/// undisturbed one.
async fn assert_completed_after_any_fault(
    what: &str,
    from: &FakeCluster,
    inv: &Inventory,
    bundle: &BundleManifest,
    old: &str,
    joins: bool,
) {
    let command = async |fake: &FakeCluster| {
        let joins = joins.then_some("cp4");
        fake.world().needed_images.remove(old);
        leave(fake, inv, bundle, &[old], joins).await
    };
    let operation = format!("{} of a node ({what})", if joins { "replacement" } else { "removal" });
    let mut sweep = Sweep::new(&operation, from, &USUAL, &command).await.thinned(if joins { 6 } else { 2 });
    assert_removed(&sweep.reference, inv, bundle, old, what).await;
    while let Some(Faulted { fake, fault, what, .. }) = sweep.next_fault().await {
        command(&fake).await.unwrap_or_else(|e| panic!("{what}: {}", e.report()));
        assert_sound(&fake, &what);
        let (mut found, mut wanted) = (snapshot(&fake), snapshot(&sweep.reference));
        if !KILLS.contains(&fault) {
            // A reboot may have ended a join, whose data is kept.
            found.forget_kept();
            wanted.forget_kept();
        }
        assert_eq!(found, wanted, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_node_remove_is_completed_by_the_next_run() {
    let (fake, bundle) = whole().await;
    assert_completed_after_any_fault("worker", &fake, &inventory("-"), &bundle, "w1", false).await;
    assert_completed_after_any_fault("control plane", &fake, &inventory("-"), &bundle, "cp1", false).await;
}

#[tokio::test(start_paused = true)]
async fn interrupted_node_replace_is_completed_by_the_next_run() {
    let (fake, bundle) = whole().await;
    fake.world().machines.get_mut("cp1").unwrap().dead = true;
    assert_completed_after_any_fault("dead", &fake, &inventory("cp1"), &bundle, "cp1", true).await;
    let (fake, bundle) = whole().await;
    fake.world().control_planes = 4;
    keep_voters(&fake);
    assert_completed_after_any_fault("alive", &fake, &inventory(""), &bundle, "cp1", true).await;
    assert_completed_after_any_fault("alive, not listed", &fake, &inventory("cp1"), &bundle, "cp1", true).await;
}

/// From now on, it is a violation when etcd has fewer healthy voters than now.
fn keep_voters(fake: &FakeCluster) {
    let healthy = |world: &World| world.etcd.keys().filter(|name| world.etcd_up(name)).count();
    let floor = healthy(&fake.world());
    fake.world().watch = Watch::new(move |world: &World, _: Cause| {
        let now = healthy(world);
        if now < floor { vec![format!("etcd has {now} healthy voters of {floor} before")] } else { Vec::new() }
    });
}

#[tokio::test(start_paused = true)]
async fn node_replace_of_a_healthy_control_plane_keeps_the_number_of_healthy_voters() {
    let (fake, bundle) = whole().await;
    fake.world().control_planes = 4;
    keep_voters(&fake);
    for old in ["cp1", "cp3"] {
        for inv in [inventory(old), inventory("")] {
            let fake = copy(&fake);
            replace(&fake, &inv, &bundle, old).await.unwrap_or_else(|e| panic!("{old}: {}", e.report()));
            assert_removed(&fake, &inv, &bundle, old, old).await;
        }
        // A control plane whose kubelet has failed is still a healthy voter.
        let fake = copy(&fake);
        fake.world().machines.get_mut(old).unwrap().units.get_mut("kubelet.service").unwrap().active = false;
        replace(&fake, &inventory(""), &bundle, old).await.unwrap_or_else(|e| panic!("{old}: {}", e.report()));
        assert_removed(&fake, &inventory(""), &bundle, old, "no kubelet").await;
    }
}

#[tokio::test(start_paused = true)]
async fn node_replace_is_refused_when_the_old_host_still_uses_the_same_address() {
    let (fake, bundle) = whole().await;
    let mut inv = inventory("cp1");
    inv.hosts.iter_mut().filter(|h| h.name == "cp4").for_each(|h| h.address = "192.168.10.11".parse().unwrap());
    fake.world().machines.get_mut("cp4").unwrap().address = "192.168.10.11".into();
    let before = snapshot(&fake);
    let error = replace(&fake, &inv, &bundle, "cp1").await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.to_string().contains("192.168.10.11"), "{}", error.report());
    assert_eq!(snapshot(&fake), before);
    fake.world().machines.get_mut("cp1").unwrap().dead = true;
    fake.world().die("cp1");
    replace(&fake, &inv, &bundle, "cp1").await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_removed(&fake, &inv, &bundle, "cp1", "the same address").await;
}

#[tokio::test(start_paused = true)]
async fn healthy_control_plane_is_not_replaced_while_another_etcd_member_is_down() {
    let (fake, bundle) = whole().await;
    fake.world().control_planes = 4;
    fake.world().machines.get_mut("cp2").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");
    let before = snapshot(&fake);
    for inv in [inventory("cp1"), inventory("")] {
        let error = replace(&fake, &inv, &bundle, "cp1").await.unwrap_err();
        assert!(error.kind() == Kind::Refused && error.report().contains("node replace cp2"), "{}", error.report());
        assert_eq!(snapshot(&fake), before);
    }
}

/// A dead control plane leaves etcd before its successor joins, whichever one it is and wherever it is listed.
#[tokio::test(start_paused = true)]
async fn dead_control_plane_is_replaced() {
    let (fake, bundle) = whole().await;
    for old in ["cp1", "cp3"] {
        for inv in [inventory(old), inventory("")] {
            let fake = copy(&fake);
            fake.world().machines.get_mut(old).unwrap().dead = true;
            replace(&fake, &inv, &bundle, old).await.unwrap_or_else(|e| panic!("{old}: {}", e.report()));
            assert_removed(&fake, &inv, &bundle, old, old).await;
        }
    }
}

/// `apply` with the successor in the inventory cannot join it while the dead member is still in etcd.
#[tokio::test(start_paused = true)]
async fn control_plane_does_not_join_while_an_etcd_member_is_down() {
    let (fake, bundle) = whole().await;
    fake.world().machines.get_mut("cp1").unwrap().dead = true;
    let error = apply_once(&fake, &inventory("cp1"), &bundle).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.to_string().contains("cp1"), "{error}");
    fake.world().nodes.remove("cp1");
    let error = apply_once(&fake, &inventory("cp1"), &bundle).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.to_string().contains("cp1"), "{error}");
    replace(&fake, &inventory("cp1"), &bundle, "cp1").await.unwrap();
    assert_removed(&fake, &inventory("cp1"), &bundle, "cp1", "lingering member").await;
}

/// A control plane with a new disk has nothing of the cluster, but etcd still lists its member, and `kubeadm join`
/// fails while a member does not answer.
#[tokio::test(start_paused = true)]
async fn reinstalled_control_plane_joins_after_its_old_etcd_member_is_removed() {
    let (fake, bundle) = whole().await;
    let (old, address) = {
        let world = fake.world();
        (world.etcd["cp3"], world.machines["cp3"].address.clone())
    };
    fake.world().machines.insert("cp3".into(), Machine::bare("cp3", &address));
    converge(&fake, &inventory("-"), &bundle, 1).await.unwrap_or_else(|e| panic!("{e}"));
    assert_sound(&fake, "reinstalled");
    assert_eq!(count(&fake), (3, 5));
    assert_ne!(fake.world().etcd["cp3"], old);
}

/// A control plane that the inventory does not list is not changed, and neither is its member.
#[tokio::test(start_paused = true)]
async fn control_plane_missing_in_the_inventory_stays_a_member_and_can_be_removed() {
    let (fake, bundle) = whole().await;
    let rest = without(&inventory("-"), &names(&["cp2"])).unwrap();
    assert!(converge(&fake, &rest, &bundle, 1).await.unwrap_err().contains("provision node remove cp2"));
    assert_eq!(count(&fake), (3, 5));
    // The cluster still has its name, so it can be removed.
    leave(&fake, &rest, &bundle, &["cp2"], None).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(count(&fake), (2, 4));
    assert_sound(&fake, "unknown");
}

#[tokio::test(start_paused = true)]
async fn control_plane_leaves_while_the_balancer_still_uses_its_api_server() {
    let (fake, bundle) = whole().await;
    fake.world().unanswered_deletions = 2;
    remove(&fake, &bundle, &["cp3"]).await.unwrap();
    assert_eq!(count(&fake), (2, 4));

    let (fake, _) = whole().await;
    fake.world().unanswered_deletions = 2;
    let reset = crate::support::operator::Command::Reset(Some(names(&["cp3"])));
    crate::support::operator::run(&fake, &inventory("-"), &reset).await.unwrap();
    assert_eq!(count(&fake), (2, 4));
}

#[tokio::test(start_paused = true)]
async fn node_whose_drain_times_out_is_not_removed_and_is_uncordoned() {
    let (fake, bundle) = whole().await;
    fake.world().stuck.insert("web-1".into());
    let before = snapshot(&fake);
    let error = remove(&fake, &bundle, &["w1"]).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Failed);
    assert!(error.report().contains("web-1") && error.report().contains("is schedulable again"), "{}", error.report());
    assert_eq!(snapshot(&fake), before, "nothing is half done");
    // A node that a user cordoned stays cordoned.
    fake.world().nodes.get_mut("w1").unwrap().unschedulable = true;
    remove(&fake, &bundle, &["w1"]).await.unwrap_err();
    assert!(fake.world().nodes["w1"].unschedulable && fake.world().nodes["w1"].marks.is_empty());
    fake.world().stuck.clear();
    remove(&fake, &bundle, &["w1"]).await.unwrap();
    assert_sound(&fake, "yielded");
}

#[tokio::test(start_paused = true)]
async fn node_remove_that_would_lose_the_etcd_quorum_is_refused() {
    let refused = async |fake: &FakeCluster, bundle: &BundleManifest, gone: &[&str]| -> Error {
        let before = snapshot(fake);
        let error = remove(fake, bundle, gone).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Refused, "{gone:?}: {}", error.report());
        assert_eq!(snapshot(fake), before, "{gone:?}");
        error
    };
    let (fake, bundle) = whole().await;
    refused(&fake, &bundle, &["cp1", "cp2", "cp3"]).await;
    // etcd of one control plane has failed, although its host answers. The other two cannot be removed, but this one
    // can.
    fake.world().machines.get_mut("cp2").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");
    let error = refused(&fake, &bundle, &["cp1"]).await;
    assert!(error.hints().iter().any(|h| h.contains("node remove cp2")), "{}", error.report());
    let ill = copy(&fake);
    remove(&ill, &bundle, &["cp2"]).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(ill.world().etcd.len(), 2);
    // Two of three are dead, so there is no quorum to protect.
    for name in ["cp2", "cp3"] {
        fake.world().machines.get_mut(name).unwrap().dead = true;
    }
    let error = refused(&fake, &bundle, &["cp2", "cp3"]).await;
    assert!(error.hints().iter().any(|h| h.contains("etcd restore")), "{}", error.report());
}

#[tokio::test(start_paused = true)]
async fn changed_role_is_refused_until_the_node_is_removed() {
    let (fake, bundle) = whole().await;
    for (name, from, to) in [("w1", "worker", "control-plane"), ("cp3", "control-plane", "worker")] {
        let block = |role: &str| format!("name = \"{name}\"\nrole = \"{role}\"");
        let changed = read(&INVENTORY.replace(&block(from), &block(to)));
        let error = apply_once(&fake, &changed, &bundle).await.unwrap_err();
        assert!(error.kind() == Kind::Refused && error.to_string().contains(name), "{error}");
        let fake = copy(&fake);
        leave(&fake, &changed, &bundle, &[name], None).await.unwrap_or_else(|e| panic!("{name}: {}", e.report()));
        fake.world().control_planes = 4;
        need(&fake, &changed, &bundle);
        converge(&fake, &changed, &bundle, 1).await.unwrap_or_else(|e| panic!("{name}: {e}"));
        assert_sound(&fake, name);
        assert_eq!(fake.world().etcd.contains_key(name), to == "control-plane");
    }
}
