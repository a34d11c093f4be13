//! Machines in memory with the layout of Kubespray: etcd as its unit on the control planes, and its balancer on the workers.

use provision::bundle::BundleManifest;
use provision::core::Digest;
use provision::fake::{FakeCluster, Fault};
use provision::inventory::Inventory;
use provision::plan::{drift, without};

use super::adoption::reviewed;
use crate::support::operator::leave;
use crate::support::sweep::{Faulted, KILLS, Sweep, apply};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, connect, converge, need, plan_ids, read, snapshot,
};

const NGINX: &str = "/etc/kubernetes/manifests/nginx-proxy.yml";
const HAPROXY: &str = "/etc/kubernetes/manifests/haproxy.yaml";
const SPARE: &str = "[[hosts]]\nname = \"cp4\"\nrole = \"control-plane\"\naddress = \"192.168.10.14\"\n";

/// A bundle that has etcd as a program.
fn with_etcd(inv: &Inventory) -> BundleManifest {
    let mut parts = bundle(inv);
    parts.artifacts.retain(|artifact| !artifact.name.contains("/etcd:"));
    let etcd = parts.artifacts.iter_mut().find(|artifact| artifact.name == "etcd").unwrap();
    let mut program = etcd.members[0].clone();
    (program.path, program.digest) = ("etcd-v3/etcd".into(), Digest::of(b"etcd"));
    etcd.members.push(program);
    parts
}

/// The cluster, and the text of the inventory that `provision adopt` would write, without `[adopt]`.
pub async fn sprayed() -> (FakeCluster, BundleManifest, String) {
    let text = INVENTORY.replace("mode = \"haproxy\"", "mode = \"local\"")
        + "[upgrade]\nsoak_s = 0\n[controller_manager.extra_args]\nallocate-node-cidrs = \"false\"\n\
           [etcd]\nmode = \"external\"\nhosts = [\"cp1\", \"cp2\", \"cp3\"]\n";
    let inv = read(&text);
    let parts = with_etcd(&inv);
    let fake = FakeCluster::new(&read(&format!("{text}{SPARE}")).nodes(), &inv.cluster.version);
    need(&fake, &inv, &parts);
    apply_once(&fake, &inv, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let mut world = fake.world();
    world.releases.insert("kube-system/cilium".into(), String::new());
    let config = world.settings.get_mut("ClusterConfiguration").unwrap();
    *config =
        config.replace("api.lab.internal:6443", "192.168.10.11:6443").replace("/etc/provision/etcd-client", "/etc/ssl");
    for (name, machine) in world.machines.iter_mut().filter(|(name, _)| *name != "cp4") {
        for (ours, theirs) in [
            ("/etc/provision/etcd/ca.crt", "/etc/ssl/etcd/ssl/ca.pem"),
            ("/etc/provision/etcd/ca.key", "/etc/ssl/etcd/ssl/ca-key.pem"),
            ("/var/lib/provision-etcd/member", "/var/lib/etcd/member"),
            ("/etc/systemd/system/provision-etcd.service", "/etc/systemd/system/etcd.service"),
        ] {
            let file = machine.files.remove(ours);
            machine.files.extend(file.map(|file| (theirs.to_owned(), file)));
        }
        let unit = machine.units.remove("provision-etcd.service");
        machine.units.extend(unit.map(|unit| ("etcd.service".to_owned(), unit)));
        ["/etc/provision", "/var/lib/provision/settings", "/etc/cni/net.d", HAPROXY]
            .iter()
            .for_each(|path| machine.remove_below(path));
        if name.starts_with('w') {
            machine.write(NGINX, b"192.168.10.11:6443 192.168.10.12:6443 192.168.10.13:6443", 0o640, 1);
        } else {
            let path = "/etc/kubernetes/manifests/kube-apiserver.yaml";
            let pod = machine.text(path).replace("/etc/provision/etcd-client", "/etc/ssl");
            machine.write(path, pod.as_bytes(), 0o600, 1);
        }
    }
    drop(world);
    (fake, parts, text + "[cni]\nplugin = \"none\"\n")
}

pub async fn adopted() -> (FakeCluster, BundleManifest, Inventory, String) {
    let (fake, parts, text) = sprayed().await;
    let inv = reviewed(&fake, &text).await;
    apply_once(&fake, &inv, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
    (fake, parts, inv, text)
}

/// Checks that every member runs as our unit with the CA of Kubespray, and that the API servers use our certificate.
fn assert_taken_over(fake: &FakeCluster, what: &str) {
    assert_sound(fake, what);
    for name in ["cp1", "cp2", "cp3"] {
        let machine = &fake.world().machines[name];
        assert!(machine.runs("provision-etcd.service") && !machine.has("/var/lib/etcd/member"), "{what}: {name}");
        assert_eq!(machine.text("/etc/provision/etcd/ca.crt"), machine.text("/etc/ssl/etcd/ssl/ca.pem"), "{what}");
        let pod = machine.text("/etc/kubernetes/manifests/kube-apiserver.yaml");
        assert!(pod.contains("--etcd-cafile=/etc/provision/etcd-client/ca.crt"), "{what}: {pod}");
    }
}

#[tokio::test(start_paused = true)]
async fn etcd_is_taken_over_member_by_member_after_a_snapshot_and_the_balancers_stay() {
    let (fake, parts, text) = sprayed().await;
    let inv = reviewed(&fake, &text).await;
    let ids = plan_ids(&fake, &inv, &parts).await.unwrap();
    let is_turn =
        |id: &&str| ["health-before", "snapshot", "take-over", "health-after"].iter().any(|what| id.ends_with(what));
    let turns: Vec<&str> = ids.iter().filter_map(|id| id.strip_prefix("etcd/")).filter(is_turn).collect();
    assert_eq!(
        turns[..5],
        ["cp1/health-before", "cp1/snapshot", "cp1/take-over", "cp1/health-after", "cp2/health-before"]
    );
    assert!(
        !ids.iter().any(|id| id.starts_with("endpoint/") || id.starts_with("join-control-plane/cp1/kube-proxy")),
        "{ids:?}"
    );
    apply_once(&fake, &inv, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_taken_over(&fake, "adoption");
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
    let facts = provision::cluster::facts::gather(&inv, &connect(&fake, &inv).await.unwrap(), 5).await.unwrap();
    assert_eq!(drift(&inv, &facts), []);
    assert!(
        fake.world().machines["w1"].has(NGINX)
            && fake.world().settings["ClusterConfiguration"].contains("api.lab.internal:6443")
    );
}

#[tokio::test(start_paused = true)]
async fn takeover_is_completed_after_a_kill_or_a_reboot() {
    let (fake, parts, text) = sprayed().await;
    let inv = reviewed(&fake, &text).await;
    let mut sweep =
        Sweep::new("adoption of Kubespray", &fake, &[Fault::KillAfterEffect, Fault::Reboot], apply(&inv, &parts)).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &parts, 2).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert_taken_over(&fake, &what);
    }
}

#[tokio::test(start_paused = true)]
async fn balancers_are_replaced_on_request_also_after_a_kill() {
    let (fake, parts, mut inv, _) = adopted().await;
    inv.endpoint.replace_balancers = true;
    let mut sweep = Sweep::new("replacement of balancers", &fake, &KILLS, apply(&inv, &parts)).await;
    let is_replaced = |fake: &FakeCluster| {
        ["w1", "w2"].iter().all(|w| {
            let world = fake.world();
            world.machines[*w].has(HAPROXY) && !world.machines[*w].has(NGINX)
        })
    };
    assert!(is_replaced(&sweep.reference));
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &parts, 1).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert!(is_replaced(&fake), "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn balancers_are_replaced_before_an_upgrade_drains_a_node() {
    let (fake, _, mut inv, _) = adopted().await;
    inv.cluster.version = "1.36.3".into();
    let ids = plan_ids(&fake, &inv, &with_etcd(&inv)).await.unwrap();
    let first_drain = ids.iter().position(|id| id.ends_with("/drain")).unwrap();
    for worker in ["endpoint/w1/", "endpoint/w2/"] {
        assert!(ids[..first_drain].iter().any(|id| id.starts_with(worker)), "{ids:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn control_plane_is_replaced_with_its_member_and_no_client_keeps_its_address() {
    for is_dead in [false, true] {
        let (fake, parts, before, text) = adopted().await;
        fake.world().needed_images.remove("cp1");
        fake.world().machines.get_mut("cp1").unwrap().dead = is_dead;
        let mut inv = read(&format!("{text}{SPARE}"));
        inv.adopt = before.adopt;
        let error = leave(&fake, &inv, &parts, &["cp1"], Some("cp4")).await.unwrap_err().report();
        assert!(error.contains("add cp4 to [etcd] hosts"), "{error}");
        inv.etcd.hosts.push("cp4".into());
        leave(&fake, &inv, &parts, &["cp1"], Some("cp4")).await.unwrap_or_else(|e| panic!("{is_dead}: {}", e.report()));
        assert_sound(&fake, "replacement");
        assert_eq!(plan_ids(&fake, &without(&inv, &["cp1".into()]).unwrap(), &parts).await.unwrap(), [""; 0]);
        let world = fake.world();
        assert_eq!(world.etcd.keys().collect::<Vec<_>>(), ["cp2", "cp3", "cp4"]);
        assert_eq!(world.machines["cp1"].has("/etc/ssl/etcd/ssl/ca-key.pem"), is_dead);
        for (name, path) in
            [("cp2", "/etc/kubernetes/manifests/kube-apiserver.yaml"), ("w1", "/etc/provision/haproxy.cfg")]
        {
            let text = world.machines[name].text(path);
            assert!(text.contains("192.168.10.14:") && !text.contains("192.168.10.11:"), "{text}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn takeover_with_a_new_member_and_a_change_to_another_etcd_are_refused() {
    let (fake, parts, text) = sprayed().await;
    let (adopt, before) = (reviewed(&fake, &text).await.adopt, snapshot(&fake));
    for (hosts, why) in
        [(&["cp1", "cp2", "cp3", "cp4"][..], "cp4 has no member"), (&["cp4"], "lists none of its hosts")]
    {
        let mut inv = read(&format!("{text}{SPARE}"));
        inv.adopt.clone_from(&adopt);
        inv.etcd.hosts = hosts.iter().map(|name| (*name).to_owned()).collect();
        let error = apply_once(&fake, &inv, &parts).await.unwrap_err().report();
        assert!(error.contains(why), "{error}");
    }
    assert_eq!(snapshot(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn haproxy_of_the_site_beside_its_balancer_is_never_overwritten() {
    let (fake, parts, mut inv, _) = adopted().await;
    fake.world().machines.get_mut("w1").unwrap().write(HAPROXY, b"kind: Pod\n", 0o600, 1);
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);

    inv.endpoint.replace_balancers = true;
    let report = plan_ids(&fake, &inv, &parts).await.unwrap_err().report();
    assert!(report.contains(HAPROXY) && report.contains("rename"), "{report}");
}
