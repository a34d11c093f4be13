//! `apply` takes over machines in memory that have no record of provision.

use provision::bundle::BundleManifest;
use provision::cluster::facts::{ADOPTING_FILE, fingerprint, fingerprint_probes};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;

use crate::support::sweep::{KILLS, second_apply_converges};
use crate::support::world::{
    INVENTORY, apply_once, assert_sound, bundle, connect, plan_ids, read, snapshot, undisturbed,
};

/// A cluster whose nodes have programs and units of packages, and the text of its inventory without `[adopt]`.
pub async fn foreign() -> (FakeCluster, BundleManifest, String) {
    let text = INVENTORY.replace("mode = \"haproxy\"", "mode = \"first-node\"") + "[upgrade]\nsoak_s = 0\n";
    let text = text + "[controller_manager.extra_args]\nallocate-node-cidrs = \"false\"\n";
    let inv = read(&text);
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    let mut world = fake.world();
    // The fake has no other pod network with which a node is Ready.
    world.releases.insert("kube-system/cilium".into(), String::new());
    for machine in world.machines.values_mut() {
        ["/etc/provision", "/var/lib/provision/settings", "/etc/cni/net.d"]
            .iter()
            .for_each(|dir| machine.remove_below(dir));
        for path in ["/etc/systemd/system/kubelet.service", "/etc/containerd/config.toml", "/opt/cni/bin/portmap"] {
            machine.write(path, b"theirs", 0o755, 1);
        }
    }
    drop(world);
    (fake, bundle, text + "[cni]\nplugin = \"none\"\n")
}

pub async fn reviewed(fake: &FakeCluster, text: &str) -> Inventory {
    let mut inv = read(text);
    for (name, host) in connect(fake, &inv).await.unwrap() {
        inv.adopt.insert(name, fingerprint(&host.probe(&fingerprint_probes()).await.unwrap()));
    }
    inv
}

#[tokio::test(start_paused = true)]
async fn nodes_are_adopted_one_after_the_other_without_a_drain() {
    let (fake, bundle, text) = foreign().await;
    let inv = reviewed(&fake, &text).await;
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    let turns = ids.iter().filter(|id| id.ends_with("/kubelet") || id.contains("/adoption-of-"));
    let turns: Vec<&str> = turns.map(|id| id.split_once('/').unwrap().1).collect();
    let wanted = ["cp1", "cp2", "cp3", "w1", "w2"].map(|n| [format!("{n}/kubelet"), format!("cp1/adoption-of-{n}")]);
    assert_eq!(turns, wanted.concat());
    assert!(!ids.iter().any(|id| id.ends_with("/drain") || id.ends_with("/kubeadm")), "{ids:?}");
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
    assert_sound(&fake, "adoption");
    for machine in fake.world().machines.values() {
        assert!(!machine.has(ADOPTING_FILE) && machine.text("/etc/systemd/system/kubelet.service") != "theirs");
        assert_eq!(machine.text("/opt/cni/bin/portmap"), "theirs");
    }
}

#[tokio::test(start_paused = true)]
async fn killed_adoption_is_completed_by_the_next_apply() {
    let (fake, bundle, text) = foreign().await;
    let inv = reviewed(&fake, &text).await;
    second_apply_converges(&fake, &inv, &bundle, &KILLS, assert_sound).await;
}

#[tokio::test(start_paused = true)]
async fn adoption_without_a_review_of_the_present_state_or_with_an_upgrade_is_refused() {
    let (fake, own, text) = foreign().await;
    let (inv, before) = (reviewed(&fake, &text).await, snapshot(&fake));
    let refused = async |inv: &Inventory, bundle: &BundleManifest, why: &str| {
        let said = apply_once(&fake, inv, bundle).await.unwrap_err().report();
        assert!(said.contains(why), "{said}");
    };
    refused(&read(&text), &own, "take its cluster over with `provision adopt`").await;
    let newer = reviewed(&fake, &text.replace("1.36.2", "1.36.3")).await;
    refused(&newer, &bundle(&newer), "w1 runs Kubernetes v1.36.2, and cluster.version is v1.36.3").await;
    let mut other = own.clone();
    other.artifacts.iter_mut().filter(|a| a.name == "containerd").for_each(|a| a.version = "2.3.0".into());
    refused(&inv, &other, "and the bundle has containerd 2.3.0").await;
    assert_eq!(snapshot(&fake), before);
    fake.world().machines.get_mut("w2").unwrap().write("/etc/default/kubelet", b"edited", 0o644, 1);
    refused(&inv, &own, "w2: membership: its CA, static pods, kubelet or containerd differ").await;
}

#[tokio::test(start_paused = true)]
async fn adoption_is_refused_after_an_edit_of_a_file_that_was_copied() {
    const POLICY: &str = "/etc/kubernetes/audit/policy.yaml";
    let (fake, bundle, text) = foreign().await;
    let digest = provision::core::Digest::of(b"copied");
    let inv = reviewed(&fake, &format!("{text}[adopt_files.cp2]\n'{POLICY}' = '{digest}'\n")).await;
    fake.world().machines.get_mut("cp2").unwrap().write(POLICY, b"copied", 0o600, 1);
    plan_ids(&fake, &inv, &bundle).await.unwrap();

    fake.world().machines.get_mut("cp2").unwrap().write(POLICY, b"edited", 0o600, 1);
    assert!(plan_ids(&fake, &inv, &bundle).await.unwrap_err().report().contains("run `provision adopt` again"));
}
