//! The static pods of the API endpoint: their order, their interface, and the plan after an installation.

use provision::bundle::{ArtifactKind, BundleManifest, closure};
use provision::cluster::facts::{Severity, gather, preflight};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;

use super::forecast::forecast;
use crate::support::operator::Command;
use crate::support::world::{
    INVENTORY, apply_once, artifact, bundle, connect, fresh, plan, plan_ids, read, undisturbed,
};

const KEEPALIVED: &str = "docker.io/osixia/keepalived:2.0.20";

/// A cluster with a virtual address, and its bundle.
fn with_address(mode: &str, more: &str) -> (Inventory, BundleManifest) {
    let inv =
        read(&INVENTORY.replace("mode = \"haproxy\"", &format!("mode = \"{mode}\"\nhost = \"192.168.10.10\"\n{more}")));
    let mut bundle = bundle(&inv);
    let images = [KEEPALIVED, "ghcr.io/kube-vip/kube-vip:v1.0.3"];
    bundle.artifacts.extend(images.map(|name| artifact(ArtifactKind::Image, name, "1", &[])));
    (inv, bundle)
}

async fn installed(inv: &Inventory, bundle: &BundleManifest) -> FakeCluster {
    let fake = FakeCluster::new(&inv.machines(), &inv.cluster.version);
    apply_once(&fake, inv, bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(plan_ids(&fake, inv, bundle).await.unwrap(), [""; 0]);
    fake
}

#[tokio::test(start_paused = true)]
async fn haproxy_changes_on_one_node_after_the_other() {
    let inv = read(INVENTORY);
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    for machine in fake.world().machines.values_mut() {
        let old = machine.text("/etc/provision/haproxy.cfg").replace("hard-stop-after", "#");
        machine.write("/etc/provision/haproxy.cfg", old.as_bytes(), 0o644, 1);
    }
    let steps = plan(&inv, &bundle, &connect(&fake, &inv).await.unwrap()).await.unwrap();
    let ids: Vec<&str> = steps.iter().map(|step| step.id.as_str()).collect();
    assert_eq!(ids, ["cp1", "cp2", "cp3", "w1", "w2"].map(|host| format!("endpoint/{host}/haproxy")));
    assert!(steps.windows(2).all(|two| two[1].needs == [two[0].id.clone()]), "{steps:?}");
    assert!(steps[0].diff.as_ref().unwrap().contains("+    hard-stop-after 1s"));
    apply_once(&fake, &inv, &bundle).await.unwrap();
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);
    // The second pod of an interrupted run is removed.
    fake.world().machines.get_mut("w1").unwrap().write("/etc/kubernetes/manifests/haproxy-next.yaml", b"x", 0o600, 1);
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), ["endpoint/w1/haproxy"]);
}

#[tokio::test(start_paused = true)]
async fn kube_vip_has_the_super_admin_only_during_init() {
    let (inv, bundle) = with_address("kube-vip", "");
    let steps = plan(&inv, &bundle, &connect(&fresh(&inv, &bundle), &inv).await.unwrap()).await.unwrap();
    let wide = steps.iter().filter(|step| step.diff.as_ref().is_some_and(|diff| diff.contains("super-admin.conf")));
    assert_eq!(wide.map(|step| step.id.as_str()).collect::<Vec<_>>(), ["runtime/cp1/kube-vip-pod"]);
    let manifest =
        installed(&inv, &bundle).await.world().machines["cp1"].text("/etc/kubernetes/manifests/kube-vip.yaml");
    assert!(manifest.contains("path: /etc/kubernetes/admin.conf") && manifest.contains("\"eth0\""), "{manifest}");
}

#[tokio::test(start_paused = true)]
async fn interface_is_that_of_the_address_unless_the_inventory_names_one() {
    let (mut inv, bundle) = with_address("keepalived-haproxy", "");
    inv.hosts[1].endpoint_interface = Some("lo".into());
    let fake = installed(&inv, &bundle).await;
    for (host, name) in [("cp1", "eth0"), ("cp2", "lo")] {
        let text = fake.world().machines[host].text("/etc/provision/keepalived.conf");
        assert!(text.contains(&format!("interface {name}\n")), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn interface_that_a_control_plane_lacks_is_an_error_and_for_a_member_a_warning() {
    async fn found(fake: &FakeCluster, inv: &Inventory) -> Vec<(String, Severity)> {
        let facts = gather(inv, &connect(fake, inv).await.unwrap(), 3).await.unwrap();
        preflight(inv, &facts)
            .into_iter()
            .filter(|f| f.check.name() == "interface")
            .map(|f| (f.host, f.severity))
            .collect()
    }
    let (mut inv, bundle) = with_address("kube-vip", "interface = \"ens192\"");
    for host in &mut inv.hosts[..2] {
        host.endpoint_interface = Some("eth0".into());
    }
    assert_eq!(found(&fresh(&inv, &bundle), &inv).await, [("cp3".into(), Severity::Error)]);
    let (without, _) = with_address("kube-vip", "");
    assert_eq!(found(&fresh(&without, &bundle), &without).await, []);
    assert_eq!(found(&installed(&without, &bundle).await, &inv).await, [("cp3".into(), Severity::Warning)]);
}

#[test]
fn bundle_with_the_former_default_of_keepalived_is_complete_unless_the_inventory_names_another() {
    let lacks = |inv: &Inventory, bundle: &BundleManifest| closure(inv, bundle).join("\n").contains("keepalived:2.3.4");
    let (mut inv, mut bundle) = with_address("keepalived-haproxy", "");
    assert!(!lacks(&inv, &bundle));
    inv.endpoint.keepalived_image = Some("docker.io/osixia/keepalived:2.3.4".into());
    assert!(lacks(&inv, &bundle));
    inv.endpoint.keepalived_image = None;
    bundle.artifacts.retain(|artifact| artifact.name != KEEPALIVED);
    assert!(lacks(&inv, &bundle));
}

/// Replaces text in the files of all hosts that begin with the header of provision, as if another build had written
/// them. Returns the paths.
fn written_by_another_build(fake: &FakeCluster, from: &str, to: &str) -> Vec<String> {
    let mut changed = Vec::new();
    for machine in fake.world().machines.values_mut() {
        let mut texts: Vec<(String, String)> = machine.files.keys().map(|p| (p.clone(), machine.text(p))).collect();
        let read_by_services = ["/etc/containerd/config", "/etc/systemd/system/", "/etc/kubernetes/manifests/"];
        texts.retain(|(path, text)| {
            let of_pod = ["haproxy.cfg", "keepalived.conf", "provision-network"].iter().any(|end| path.ends_with(end));
            text.contains("# Written by provision") && (of_pod || read_by_services.iter().any(|p| path.starts_with(p)))
        });
        let digest = |text: &str| provision::core::Digest::of(text.as_bytes()).hex().to_owned();
        for (path, text) in texts.iter().filter(|(_, text)| text.contains(from)) {
            let with_digest =
                |new: String, (_, old): &(String, String)| new.replace(&digest(old), &digest(&old.replace(from, to)));
            let (new, file) = (texts.iter().fold(text.replace(from, to), with_digest), machine.files[path].clone());
            machine.write(path, new.as_bytes(), file.mode, file.mtime);
            changed.push(path.clone());
        }
    }
    changed
}

#[tokio::test(start_paused = true)]
async fn other_comments_restart_nothing_and_a_setting_that_became_a_comment_is_restored() {
    let (mut inv, bundle) = with_address("keepalived-haproxy", &format!("keepalived_image = \"{KEEPALIVED}\""));
    // The units of the renewal are compared byte by byte, like the files of the site. Only their timer restarts.
    inv.certificates.renew_schedule = Some("never".into());
    let fake = installed(&inv, &bundle).await;
    let changed =
        written_by_another_build(&fake, "# Written by provision", "# Written by provision\n\n  # Another comment");
    for file in ["config.toml", "containerd.service", "10-kubeadm.conf", "haproxy.cfg", "keepalived.yaml", "-network"] {
        assert!(changed.iter().any(|path| path.ends_with(file)), "{file}: {changed:?}");
    }
    assert_eq!(plan_ids(&fake, &inv, &bundle).await.unwrap(), [""; 0]);

    written_by_another_build(&fake, "\nRestart=", "\n#Restart=");
    written_by_another_build(&fake, "    timeout client", "    # timeout client");
    let ids = plan_ids(&fake, &inv, &bundle).await.unwrap();
    for id in ["endpoint/cp1/haproxy", "settings-worker/w1/containerd", "settings-worker/w1/kubelet-service"] {
        assert!(ids.iter().any(|planned| planned == id), "{id}: {ids:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn plan_names_the_handover_of_kube_vip_only_for_a_control_plane() {
    let (inv, bundle) = with_address("kube-vip", "");
    let fake = installed(&inv, &bundle).await;
    fake.world().pods.insert("web-1".into(), "w1".into());

    for (host, hands_over) in [("cp2", true), ("w1", false)] {
        let warnings = forecast(&fake, &inv, &Command::Reboot(host)).await.warnings;
        assert_eq!(warnings.concat().contains("lease of kube-vip"), hands_over, "{host}: {warnings:?}");
    }
}
