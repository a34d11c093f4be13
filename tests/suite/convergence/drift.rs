//! Manual changes: `apply` corrects them with exactly the steps that are needed, and each step names what was found.
//! Other changes are reported and left as they are.

use provision::bundle::BundleManifest;
use provision::cluster::facts::{gather, observe};
use provision::core::{Drift, DriftKind};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::plan::{Step, drift};
use provision::status::{Health, Status, StatusInput, questions};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, Issuer, KeyPair};

use crate::support::world::{assert_sound, bundle, connect, converge, inventory, plan, snapshot, undisturbed};

async fn installed_cluster() -> (Inventory, BundleManifest, FakeCluster) {
    let inv = inventory();
    let bundle = bundle(&inv);
    let fake = undisturbed(&inv, &bundle).await;
    (inv, bundle, fake)
}

async fn reported_drift(fake: &FakeCluster, inv: &Inventory) -> Vec<Drift> {
    let hosts = connect(fake, inv).await.unwrap();
    let facts = gather(inv, &hosts, 5).await.unwrap();
    assert!(hosts.values().all(|h| h.round_trips() == 1), "it costs no round trip of its own");
    drift(inv, &facts)
}

/// The steps of a plan that change something.
async fn steps(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest) -> Vec<Step> {
    let hosts = connect(fake, inv).await.unwrap();
    let steps = plan(inv, bundle, &hosts).await.unwrap();
    assert!(hosts.values().all(|h| h.round_trips() == 2), "facts, and answers");
    steps.into_iter().filter(|s| s.action.is_change()).collect()
}

/// One step corrects the change. It names what was found, and restores the previous state.
async fn assert_corrected_by(spoil: impl Fn(&FakeCluster), id: &str, found: &str) {
    let (inv, bundle, fake) = installed_cluster().await;
    let before = snapshot(&fake);
    spoil(&fake);
    let steps = steps(&fake, &inv, &bundle).await;
    let ids: Vec<&str> = steps.iter().map(|s| s.id.as_str()).collect();
    assert_eq!(ids, [id]);
    assert!(steps[0].reason.contains(found), "{}", steps[0].reason);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_eq!(snapshot(&fake), before);
    assert_sound(&fake, id);
}

/// The change is reported with the expected and the found value and a remedy. No step changes it, and apply leaves it
/// as it is.
async fn assert_only_reported(spoil: impl Fn(&FakeCluster), kind: DriftKind, host: &str, words: &[&str]) {
    let (inv, bundle, fake) = installed_cluster().await;
    assert_eq!(reported_drift(&fake, &inv).await, []);
    spoil(&fake);
    let before = snapshot(&fake);
    let all = reported_drift(&fake, &inv).await;
    assert_eq!(all.iter().map(|d| (d.kind, d.host.as_str())).collect::<Vec<_>>(), [(kind, host)], "{all:?}");
    let text = format!("{} {}", all[0], all[0].hint);
    assert!(words.iter().all(|w| text.contains(w)), "{text}");
    assert_eq!(steps(&fake, &inv, &bundle).await, []);
    assert_eq!(converge(&fake, &inv, &bundle, 1).await, Ok(1));
    assert_eq!(snapshot(&fake), before);
}

fn write(fake: &FakeCluster, host: &str, path: &str, content: &[u8]) {
    fake.world().machines.get_mut(host).unwrap().write(path, content, 0o644, 1);
}

#[tokio::test(start_paused = true)]
async fn changed_image_under_a_tag_is_imported_again() {
    let name = "registry.k8s.io/pause:3.10";
    let spoil = |fake: &FakeCluster| {
        let other = format!("sha256:{}", "ab".repeat(32));
        fake.world().machines.get_mut("w1").unwrap().images.insert(name.into(), other);
    };
    assert_corrected_by(
        spoil,
        &format!("images/w1/{name}"),
        "containerd has another image under this name, abababababab",
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn changed_label_and_missing_taint_are_restored() {
    let changed = |fake: &FakeCluster| {
        fake.world().nodes.get_mut("w1").unwrap().labels.insert("disk".into(), "hdd".into());
    };
    assert_corrected_by(changed, "label/cp1/w1", "label disk is \"hdd\", not \"ssd\"").await;
    let lost = |fake: &FakeCluster| {
        fake.world().nodes.get_mut("w2").unwrap().taints.remove("dedicated=db:NoSchedule");
    };
    assert_corrected_by(lost, "label/cp1/w2", "taint dedicated=db:NoSchedule is missing").await;
}

#[tokio::test(start_paused = true)]
async fn changed_sysctl_is_restored() {
    let spoil = |fake: &FakeCluster| {
        fake.world().machines.get_mut("cp2").unwrap().sysctls.insert("net.ipv4.ip_forward".into(), "0".into());
    };
    assert_corrected_by(spoil, "prepare/cp2/sysctl-net.ipv4.ip_forward", "net.ipv4.ip_forward is 0, not 1").await;
}

#[tokio::test(start_paused = true)]
async fn inotify_limits_are_raised_and_a_higher_one_is_kept() {
    let key = "fs.inotify.max_user_instances";
    let set = |fake: &FakeCluster, value: &str| {
        fake.world().machines.get_mut("w1").unwrap().sysctls.insert(key.into(), value.into());
    };
    let value = |fake: &FakeCluster| fake.world().machines["w1"].sysctls[key].clone();
    let kept = |fake: &FakeCluster| {
        let text = fake.world().machines["w1"].text("/etc/sysctl.d/90-provision.conf");
        text.lines().find_map(|l| l.strip_prefix(key)?.strip_prefix(" = ")).unwrap_or_default().to_owned()
    };
    assert_corrected_by(
        |fake| set(fake, "128"),
        &format!("prepare/w1/sysctl-{key}"),
        &format!("{key} is 128, not 8192"),
    )
    .await;

    let (inv, bundle, fake) = installed_cluster().await;
    assert_eq!((value(&fake), kept(&fake)), ("8192".into(), "8192".into()));
    // A value that was raised further is written to the file, so that it survives a reboot.
    set(&fake, "20000");
    let planned: Vec<String> = steps(&fake, &inv, &bundle).await.into_iter().map(|s| s.id.to_string()).collect();
    assert_eq!(planned, ["prepare/w1/sysctl-file"]);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
    assert_eq!((value(&fake), kept(&fake)), ("20000".into(), "20000".into()));
}

#[tokio::test(start_paused = true)]
async fn changed_binary_is_installed_again() {
    let (inv, bundle, fake) = installed_cluster().await;
    write(&fake, "w1", "/usr/local/bin/kubectl", b"another");
    let steps = steps(&fake, &inv, &bundle).await;
    assert_eq!((steps.len(), steps[0].id.as_str()), (1, "runtime/w1/kubectl"));
    assert!(steps[0].reason.contains("/usr/local/bin/kubectl has another digest"), "{}", steps[0].reason);
    converge(&fake, &inv, &bundle, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn unknown_static_pod_is_reported_and_not_removed() {
    let path = "/etc/kubernetes/manifests/miner.yaml";
    let spoil = |fake: &FakeCluster| write(fake, "w1", path, b"pod");
    assert_only_reported(spoil, DriftKind::StaticPod, "w1", &[path, "remove the file"]).await;
}

#[tokio::test(start_paused = true)]
async fn unknown_systemd_drop_in_is_reported_and_not_removed() {
    let path = "/etc/systemd/system/kubelet.service.d/99-debug.conf";
    let spoil = |fake: &FakeCluster| {
        // As after a daemon-reload.
        fake.world().machines.get_mut("cp1").unwrap().write(path, b"[Service]", 0o644, 0);
    };
    assert_only_reported(spoil, DriftKind::DropIn, "cp1", &[path, "systemctl cat"]).await;
}

#[tokio::test(start_paused = true)]
async fn foreign_taints_labels_and_cordons_are_reported_and_not_changed() {
    let taint = |fake: &FakeCluster| {
        fake.world().nodes.get_mut("w1").unwrap().taints.insert("by=hand:NoExecute".into());
    };
    assert_only_reported(taint, DriftKind::Taint, "w1", &["by=hand:NoExecute", "kubectl taint node w1"]).await;
    let opened = |fake: &FakeCluster| fake.world().nodes.get_mut("cp2").unwrap().taints.clear();
    assert_only_reported(opened, DriftKind::Taint, "cp2", &["workloads can run on it"]).await;
    let label = |fake: &FakeCluster| {
        fake.world().nodes.get_mut("w2").unwrap().labels.insert("disk".into(), "ssd".into());
    };
    assert_only_reported(label, DriftKind::Label, "w2", &["label disk", "disk=ssd"]).await;
    let cordon = |fake: &FakeCluster| fake.world().nodes.get_mut("w2").unwrap().unschedulable = true;
    assert_only_reported(cordon, DriftKind::Cordon, "w2", &["kubectl uncordon w2"]).await;
}

#[tokio::test(start_paused = true)]
async fn node_missing_in_the_inventory_is_reported() {
    let spoil = |fake: &FakeCluster| {
        let node = fake.world().nodes["w1"].clone();
        fake.world().nodes.insert("stranger".into(), node);
    };
    let (inv, _, fake) = installed_cluster().await;
    spoil(&fake);
    let all = reported_drift(&fake, &inv).await;
    assert_eq!((all.len(), all[0].kind, all[0].host.as_str()), (1, DriftKind::UnknownNode, "stranger"));
}

/// Nothing is planned for this host, because it may be leaving the cluster, and a second join could fail. The report
/// names a remedy.
#[tokio::test(start_paused = true)]
async fn member_without_a_node_object_is_reported_and_apply_is_refused() {
    let (inv, bundle, fake) = installed_cluster().await;
    fake.world().nodes.remove("w1");
    let all = reported_drift(&fake, &inv).await;
    assert_eq!((all.len(), all[0].kind, all[0].host.as_str()), (1, DriftKind::MissingNode, "w1"));
    assert!(all[0].hint.contains("systemctl restart kubelet"), "{}", all[0].hint);
    let hosts = connect(&fake, &inv).await.unwrap();
    let refused = plan(&inv, &bundle, &hosts).await.unwrap_err().to_string();
    assert!(refused.contains("w1: membership: it was a member, but its node object is missing"), "{refused}");
}

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn certificate(by: &Issuer<'_, KeyPair>, until: i32) -> String {
    let mut params = CertificateParams::new(vec!["api".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(until, 1, 1);
    params.signed_by(&KeyPair::generate().unwrap(), by).unwrap().pem()
}

/// 1 January 2027.
const NOW: i64 = 1_798_761_600;

#[tokio::test(start_paused = true)]
async fn expired_certificate_and_certificate_of_another_ca_are_reported() {
    let (inv, bundle, fake) = installed_cluster().await;
    let key = KeyPair::from_pem(include_str!("../../../src/fake/key.pem")).unwrap();
    let ours = Issuer::from_ca_cert_pem(include_str!("../../../src/fake/ca.pem"), key).unwrap();
    let other = authority();
    let path = "/etc/kubernetes/pki/apiserver-kubelet-client.crt";
    fake.world().now_s = NOW;
    for host in ["cp1", "cp2", "cp3"] {
        write(&fake, host, path, certificate(&ours, 2028).as_bytes());
    }
    assert_eq!(reported_drift(&fake, &inv).await, []);
    write(&fake, "cp2", path, certificate(&ours, 2026).as_bytes());
    write(&fake, "cp3", path, certificate(&other, 2028).as_bytes());
    let all = reported_drift(&fake, &inv).await;
    assert_eq!(
        all.iter().map(|d| (d.kind, d.host.as_str())).collect::<Vec<_>>(),
        [(DriftKind::Certificate, "cp2"), (DriftKind::Certificate, "cp3")]
    );
    assert!(all[0].found.contains("expired 365 days ago") && all[0].hint.contains("certs renew"), "{}", all[0]);
    assert!(
        all[1].found.contains("another CA") && all[1].expected.contains("/etc/kubernetes/pki/ca.crt"),
        "{}",
        all[1]
    );
    assert_eq!(steps(&fake, &inv, &bundle).await, []);
    write(&fake, "cp1", path, b"no certificate\n");
    let all = reported_drift(&fake, &inv).await;
    assert!(all.iter().any(|d| d.host == "cp1" && d.found.contains("failed to read")), "{all:?}");
}

pub(super) async fn status(fake: &FakeCluster, inv: &Inventory) -> Status {
    let hosts = connect(fake, inv).await.unwrap();
    let facts = gather(inv, &hosts, 5).await.unwrap();
    let answers = observe(&hosts, &questions(inv, &facts), 5).await.unwrap();
    let (inventory, checked_at) = ("sha256:00".to_owned(), "2026-01-01T00:00:00Z".to_owned());
    Status::new(StatusInput {
        inv,
        facts: &facts,
        answers: &answers,
        errors: Vec::new(),
        inventory,
        last: None,
        checked_at,
    })
}

#[tokio::test(start_paused = true)]
async fn status_reports_a_stopped_kubelet_and_control_planes_without_containerd() {
    let (inv, _, fake) = installed_cluster().await;
    let seen = status(&fake, &inv).await;
    assert_eq!((seen.healthy, seen.health()), (true, Health::Healthy), "{seen:#?}");
    let etcd = seen.etcd.unwrap();
    assert_eq!((etcd.voters, etcd.answering, etcd.quorum, etcd.leader.as_deref()), (3, 3, 2, Some("cp1")));
    assert_eq!(seen.endpoint_health.as_deref(), Some("ok"));
    let forward = |value: &str| {
        fake.world().machines.get_mut("cp2").unwrap().sysctls.insert("net.ipv4.ip_forward".into(), value.into());
    };
    forward("0");
    let seen = status(&fake, &inv).await;
    assert_eq!((seen.healthy, seen.hosts[1].notes()), (false, vec!["net.ipv4.ip_forward is not 1".to_owned()]));
    forward("1");
    // A control plane whose kubelet is down, and with it its containers.
    fake.world().machines.get_mut("cp3").unwrap().units.get_mut("kubelet.service").unwrap().active = false;
    let seen = status(&fake, &inv).await;
    let cp3 = &seen.hosts[2];
    assert_eq!((seen.healthy, cp3.health, cp3.ready), (false, Health::Bad, Some(false)));
    // No control plane has a running containerd, so none can answer for the cluster.
    for host in ["cp1", "cp2", "cp3"] {
        fake.world().machines.get_mut(host).unwrap().units.get_mut("containerd.service").unwrap().active = false;
    }
    let seen = status(&fake, &inv).await;
    assert!(!seen.healthy && seen.answers.is_none() && seen.etcd.is_none(), "{seen:#?}");
}
