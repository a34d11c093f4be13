//! The CA of the cluster is rotated. After any failure, running the rotation again completes it.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use provision::action::execute::Context;
use provision::action::rotation::execute::read_state;
use provision::cluster::rotation::{ClusterCa, NodeState, RotationPhase, Workloads};
use provision::core::error::{Kind, Result};
use provision::core::{Blob, Digest, NullSink};
use provision::fake::{FakeCluster, Fault};
use provision::inventory::Inventory;
use provision::ops::certificates::RotateCa;
use provision::ops::certificates::rotation::{Done, Wish};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair};

use crate::support::objects::token_pod;
use crate::support::operator::{Command, Operator, last_shown, operate};
use crate::support::sweep::{Faulted, Sweep, USUAL};
use crate::support::world::{INVENTORY, assert_sound, bundle, connect, plan_ids, read, undisturbed};

const CA: &str = include_str!("../../../src/fake/ca.pem");
const KEY: &str = include_str!("../../../src/fake/key.pem");
const DIR: &str = "/etc/kubernetes/pki/rotation-kubernetes";
const OLD_POD: &str = "2026-01-01T00:00:00Z";

pub fn leaf(name: &str, group: &str) -> String {
    let mut params = CertificateParams::new(vec!["kubernetes".to_owned(), "10.96.0.1".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.distinguished_name.push(DnType::OrganizationName, group);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let issuer = Issuer::from_ca_cert_pem(CA, KeyPair::from_pem(KEY).unwrap()).unwrap();
    params.signed_by(&KeyPair::from_pem(KEY).unwrap(), &issuer).unwrap().pem()
}

/// The inventory with two control planes and a worker.
pub fn inventory() -> Inventory {
    let block = |name: &str| {
        let at = INVENTORY.find(&format!("[[hosts]]\nname = \"{name}\"")).unwrap();
        let end = INVENTORY[at + 1..].find("[[hosts]]").map_or(INVENTORY.len(), |e| at + 1 + e);
        INVENTORY[at..end].to_owned()
    };
    read(&INVENTORY.replace(&block("cp3"), "").replace(&block("w2"), ""))
}

/// A cluster with all certificates that the CA signed.
pub async fn running_cluster(inv: &Inventory) -> FakeCluster {
    let fake = undisturbed(inv, &bundle(inv)).await;
    add_certificates(&fake, inv);
    fake
}

/// Gives all nodes the certificates that kubeadm creates and the machines in memory omit.
pub fn add_certificates(fake: &FakeCluster, inv: &Inventory) {
    let kubeconfig = |name: &str, own: bool| {
        let cert = STANDARD.encode(leaf(name, "system:nodes"));
        let user = if own {
            format!("client-certificate-data: {cert}\n    client-key-data: S0VZ")
        } else {
            "client-certificate: /f".into()
        };
        format!(
            "clusters:\n- cluster:\n    certificate-authority-data: {}\nusers:\n- user:\n    {user}\n",
            STANDARD.encode(CA)
        )
    };
    let mut world = fake.world();
    for node in inv.nodes() {
        let m = world.machines.get_mut(&node.name).unwrap();
        let mut put = |path: &str, text: &str| m.write(path, text.as_bytes(), 0o600, 1);
        let name = format!("system:node:{}", node.name);
        put("/var/lib/kubelet/pki/kubelet-client-current.pem", &(leaf(&name, "system:nodes") + KEY));
        put("/etc/kubernetes/kubelet.conf", &kubeconfig(&name, false));
        if node.role.is_control_plane() {
            let users = ["kubernetes-admin", "system:kube-controller-manager", "system:kube-scheduler"];
            for (conf, user) in ["admin", "controller-manager", "scheduler"].into_iter().zip(users) {
                put(&format!("/etc/kubernetes/{conf}.conf"), &kubeconfig(user, true));
            }
            put("/etc/kubernetes/pki/ca.key", KEY);
            put(
                "/etc/kubernetes/pki/apiserver-kubelet-client.crt",
                &leaf("kube-apiserver-kubelet-client", "system:masters"),
            );
            let manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml";
            let signer =
                "    - kube-controller-manager\n    - --cluster-signing-cert-file=/etc/kubernetes/pki/ca.crt\n";
            let text = m.text(manifest).replace("    - kube-controller-manager\n", signer);
            assert!(text.contains("cluster-signing"));
            m.write(manifest, text.as_bytes(), 0o600, 1);
        }
    }
    world.accounts = CA.into();
}

/// A context for single steps.
pub async fn context(fake: &FakeCluster, inv: &Inventory) -> Context {
    let blob = Box::new(|_: &_| Ok(Blob { pieces: Vec::new() }));
    Context::new(connect(fake, inv).await.unwrap(), blob, Arc::new(inv.clone()), Arc::new(NullSink))
}

async fn run(fake: &FakeCluster, inv: &Inventory, until: RotationPhase, workloads: Workloads) -> Result<Done> {
    let wish = Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads, concurrency: 3 };
    let result = operate(fake, inv, RotateCa::new(inv, wish)?).await;
    let text = last_shown(&result);
    assert!(!text.contains("PRIVATE") && !text.contains("S0VZ"), "a key was recorded");
    result.map(Option::unwrap)
}

async fn rotation_state(fake: &FakeCluster, inv: &Inventory) -> BTreeMap<String, NodeState> {
    read_state(&context(fake, inv).await, ClusterCa::Kubernetes, 3).await.unwrap()
}

/// Checks that all nodes and all new pods trust every certificate that a node may present.
fn all_trust_all(fake: &FakeCluster, seen: &BTreeMap<String, NodeState>, what: &str) {
    let accounts = fake.world().accounts.clone();
    for (host, one) in seen {
        for (path, leaf) in &one.leaves {
            let by = leaf.by.clone().unwrap_or_else(|| panic!("{what}: {host} {path} is signed by nobody"));
            for (other, s) in seen {
                assert!(s.bundle.contains(&by), "{what}: {other} does not trust {path} of {host}");
                assert!(s.trusts.values().all(|t| t.contains(&by)), "{what}: a kubeconfig of {other}");
            }
            let pem = &one.authorities.get(&by).or_else(|| seen.values().find_map(|s| s.authorities.get(&by))).unwrap();
            assert!(accounts.contains(pem.lines().nth(2).unwrap()), "{what}: pods do not trust {path} of {host}");
        }
    }
}

fn assert_complete(fake: &FakeCluster, inv: &Inventory, seen: &BTreeMap<String, NodeState>, what: &str) {
    all_trust_all(fake, seen, what);
    let new = &seen["cp1"].bundle;
    assert!(new.len() == 1 && seen.values().all(|s| s.bundle == *new && !s.begun), "{what}: {seen:?}");
    let world = fake.world();
    for node in inv.nodes() {
        let m = &world.machines[&node.name];
        assert!(!m.text("/etc/kubernetes/pki/ca.crt").contains(CA.trim()), "{what}");
        assert!(!m.files.keys().any(|p| p.starts_with(DIR)), "{what}");
        if node.role.is_control_plane() {
            assert_eq!(m.files["/etc/kubernetes/pki/ca.key"].mode, 0o600);
            assert_ne!(m.text("/etc/kubernetes/pki/ca.key"), KEY);
            // The key matches the certificate.
            let key = KeyPair::from_pem(&m.text("/etc/kubernetes/pki/ca.key")).unwrap();
            let text = m.text("/etc/kubernetes/pki/ca.crt");
            let pem = x509_parser::pem::Pem::iter_from_buffer(text.as_bytes()).next().unwrap().unwrap();
            let cert = pem.parse_x509().unwrap();
            assert_eq!(cert.public_key().subject_public_key.data.as_ref(), key.public_key_raw());
        }
        // The kubelet still has its old key.
        assert!(m.text("/var/lib/kubelet/pki/kubelet-client-current.pem").ends_with(KEY), "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn ca_rotation_completes_and_does_not_change_the_next_plan() {
    let inv = inventory();
    let fake = running_cluster(&inv).await;
    let before = plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap();
    for (until, cas) in [(RotationPhase::Trust, 2), (RotationPhase::Switch, 2)] {
        assert!(!run(&fake, &inv, until, Workloads::Wait).await.unwrap().whole);
        let seen = rotation_state(&fake, &inv).await;
        all_trust_all(&fake, &seen, until.word());
        assert!(seen.values().all(|s| s.bundle.len() == cas));
        // Hosts with two CAs belong to the same cluster, and every other change is refused.
        let refused = plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap_err();
        assert!(refused.kind() == Kind::Refused && refused.to_string().contains("rotation"), "{refused}");
        assert!(!refused.to_string().contains("not that of this cluster"), "{refused}");
    }
    assert!(run(&fake, &inv, RotationPhase::Drop, Workloads::Wait).await.unwrap().whole);
    assert_complete(&fake, &inv, &rotation_state(&fake, &inv).await, "undisturbed");
    assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), before);
    assert_sound(&fake, "rotated");
}

/// No request is needed: the rotation issues these certificates for the existing keys.
#[tokio::test(start_paused = true)]
async fn kubelet_serving_certificates_are_signed_by_the_new_ca_after_a_rotation() {
    let mut inv = inventory();
    inv.security.kubelet_certificates = provision::inventory::KubeletCertificates::Cluster;
    inv.kubelet.config.insert("serverTLSBootstrap".into(), true.into());
    let fake = running_cluster(&inv).await;
    let before = plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap();
    assert!(!before.iter().any(|id| id.ends_with("/kubelet_certificates")), "{before:?}");
    assert!(run(&fake, &inv, RotationPhase::Drop, Workloads::Wait).await.unwrap().whole);
    assert_complete(&fake, &inv, &rotation_state(&fake, &inv).await, "with serving certificates");
    assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), before);
    assert_sound(&fake, "rotated");
}

#[tokio::test(start_paused = true)]
async fn ca_rotation_is_completed_after_any_fault() {
    let inv = inventory();
    let start = running_cluster(&inv).await;
    let rotate = async |fake: &FakeCluster| run(fake, &inv, RotationPhase::Drop, Workloads::Wait).await.map(drop);
    let mut sweep = Sweep::new("rotation of a CA", &start, &USUAL, rotate).await;
    while let Some(Faulted { fake, fault, result, what }) = sweep.next_fault().await {
        if let Err(error) = result {
            assert!(fault == Fault::DiskFull || error.kind() == Kind::Unreachable, "{what}: {}", error.report());
        }
        let then = rotation_state(&fake, &inv).await;
        all_trust_all(&fake, &then, &what);
        let rotated = then.values().all(|s| !s.begun)
            && !fake.world().machines["cp1"].text("/etc/kubernetes/pki/ca.crt").contains(CA.trim());
        if !rotated {
            run(&fake, &inv, RotationPhase::Drop, Workloads::Wait)
                .await
                .unwrap_or_else(|e| panic!("{what}: {}", e.report()));
        }
        assert_complete(&fake, &inv, &rotation_state(&fake, &inv).await, &what);
        assert_sound(&fake, &what);
    }
}

#[tokio::test(start_paused = true)]
async fn ca_rotation_stops_while_pods_trust_only_the_old_ca() {
    let inv = inventory();
    let pods =
        |application| vec![token_pod("kube-system/DaemonSet/kube-proxy", OLD_POD), token_pod(application, OLD_POD)];
    let fake = running_cluster(&inv).await;
    fake.world().objects.insert("pods", pods("shop/Deployment/web"));
    let error = run(&fake, &inv, RotationPhase::Drop, Workloads::Wait).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    assert!(error.to_string().contains("shop/deployment/web") && !error.to_string().contains("kube-proxy"), "{error}");
    // The new CA has not signed anything yet.
    let ca = Digest::of(&x509_parser::pem::Pem::iter_from_buffer(CA.as_bytes()).next().unwrap().unwrap().contents);
    assert!(rotation_state(&fake, &inv).await.values().all(|s| s.leaves.values().all(|l| l.by.as_ref() == Some(&ca))));
    assert!(run(&fake, &inv, RotationPhase::Drop, Workloads::Restart).await.unwrap().whole);
    // A pod that no controller creates again.
    let fake = running_cluster(&inv).await;
    fake.world().objects.insert("pods", pods("shop/Pod/web-1-x"));
    let error = run(&fake, &inv, RotationPhase::Drop, Workloads::Restart).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.to_string().contains("shop/pod/web-1-x"), "{error}");
    assert!(run(&fake, &inv, RotationPhase::Drop, Workloads::Leave).await.unwrap().whole);
}

#[tokio::test(start_paused = true)]
async fn ca_rotation_names_the_workload_whose_restart_never_ends_and_restarts_the_others() {
    let inv = inventory();
    let fake = running_cluster(&inv).await;
    let pods = ["shop/Deployment/cart", "shop/Deployment/web"].map(|owner| token_pod(owner, OLD_POD));
    fake.world().objects.insert("pods", pods.into());
    fake.world().endless = Some("rollout restart deployment/cart");

    let error = run(&fake, &inv, RotationPhase::Drop, Workloads::Restart).await.unwrap_err();

    assert_eq!(error.kind(), Kind::Refused, "{}", error.report());
    assert!(error.to_string().contains("shop/deployment/cart") && !error.to_string().contains("/web"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn ca_rotation_is_refused_without_a_ca_key_or_with_an_unhealthy_control_plane() {
    let inv = inventory();
    for path in ["/etc/kubernetes/pki/ca.key", "/etc/kubernetes/manifests/kube-scheduler.yaml"] {
        let fake = running_cluster(&inv).await;
        fake.world().machines.get_mut("cp2").unwrap().remove_below(path);
        let error = run(&fake, &inv, RotationPhase::Drop, Workloads::Wait).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Refused, "{path}: {error}");
        assert_eq!(fake.world().machines["cp1"].text("/etc/kubernetes/pki/ca.crt"), CA, "{path}");
    }
}

/// A certificate with this subject that the node created itself, with its own key.
fn forged(name: &str, group: Option<&str>, ca: bool) -> String {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    if let Some(group) = group {
        params.distinguished_name.push(DnType::OrganizationName, group);
    }
    if ca {
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    }
    params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
}

/// The subjects of all certificates on the node that this CA signed.
fn signed_by(ca: &str, fake: &FakeCluster, host: &str) -> Vec<String> {
    let pem = |text: &str| x509_parser::pem::Pem::iter_from_buffer(text.as_bytes()).flatten().collect::<Vec<_>>();
    let ca = pem(ca);
    let ca = ca[0].parse_x509().unwrap();
    let mut subjects = Vec::new();
    for file in fake.world().machines[host].files.values() {
        let text = String::from_utf8_lossy(&file.content).into_owned();
        let data = text.lines().filter_map(|l| l.trim().strip_prefix("client-certificate-data: "));
        let data: String = data.filter_map(|d| String::from_utf8(STANDARD.decode(d).ok()?).ok()).collect();
        for block in pem(&(text.clone() + &data)) {
            let Ok(cert) = block.parse_x509() else { continue };
            if cert.verify_signature(Some(ca.public_key())).is_ok() {
                assert!(!cert.is_ca() || cert.subject() == ca.subject(), "{host} got a CA");
                subjects.push(cert.subject().to_string());
            }
        }
    }
    subjects
}

/// Root on a worker replaces certificates that the rotation reads. In every case the worker gets only what it had: a
/// certificate of its own kubelet.
#[tokio::test(start_paused = true)]
async fn ca_rotation_issues_a_worker_only_certificates_of_its_own_kubelet() {
    const KUBELET: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";
    let inv = inventory();
    let masters = forged("kubernetes-admin", Some("system:masters"), false);
    let conf = |cert: &str| {
        let (ca, cert) = (STANDARD.encode(CA), STANDARD.encode(cert));
        format!(
            "clusters:\n- cluster:\n    certificate-authority-data: {ca}\nusers:\n- user:\n    client-certificate-data: {cert}\n    client-key-data: S0VZ\n"
        )
    };
    // The path, the certificate, and whether the rotation continues without it.
    let tries = [
        ("/etc/kubernetes/pki/apiserver-kubelet-client.crt", masters.clone(), true),
        ("/etc/kubernetes/pki/apiserver-kubelet-client.crt", leaf("kubernetes-admin", "system:masters"), true),
        ("/etc/kubernetes/pki/apiserver.crt", forged("kube-apiserver", None, false), true),
        ("/etc/kubernetes/pki/kubelet.crt", forged("x", None, true), true),
        ("/etc/kubernetes/admin.conf", conf(&masters), true),
        ("/etc/kubernetes/super-admin.conf", conf(&leaf("kubernetes-super-admin", "system:masters")), true),
        ("/etc/kubernetes/other.conf", conf(&masters), true),
        ("/etc/kubernetes/kubelet.conf", conf(&masters), false),
        (KUBELET, masters.clone() + KEY, false),
        (KUBELET, forged("system:node:w1", Some("system:masters"), false) + KEY, false),
        (KUBELET, forged("system:node:w1", Some("system:nodes"), true) + KEY, false),
        (KUBELET, leaf("system:node:cp1", "system:nodes") + KEY, false),
        ("/var/lib/kubelet/pki/kubelet-server-current.pem", forged("system:node:w1", None, false) + KEY, false),
        ("/var/lib/kubelet/pki/kubelet-server-current.pem", leaf("kubernetes-admin", "system:masters") + KEY, false),
    ];
    for (at, (path, text, continues)) in tries.into_iter().enumerate() {
        let what = format!("try {at}: {path}");
        let fake = running_cluster(&inv).await;
        run(&fake, &inv, RotationPhase::Trust, Workloads::Wait).await.unwrap();
        fake.world().machines.get_mut("w1").unwrap().write(path, text.as_bytes(), 0o600, 1);
        let result = run(&fake, &inv, RotationPhase::Drop, Workloads::Wait).await;
        let new = fake.world().machines["cp1"].text("/etc/kubernetes/pki/ca.crt");
        let got = signed_by(&new, &fake, "w1");
        assert!(
            got.iter()
                .all(|s| s.contains("O=system:nodes") && s.contains("CN=system:node:w1")
                    || s.contains("CN=kubernetes-ca")),
            "{what}: {got:?}"
        );
        match result {
            Ok(done) => {
                assert!(continues && done.whole, "{what}");
                assert!(done.foreign["w1"].contains(path), "{what}: {:?}", done.foreign);
            }
            Err(error) => {
                let error = error.report();
                assert!(!continues && error.contains("w1") && error.contains(path), "{what}: {error}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rotation_that_restarts_kubelets_warns_that_their_pods_are_not_drained() {
    let inv = inventory();
    let fake = running_cluster(&inv).await;
    let (until, workloads) = (RotationPhase::Trust, Workloads::Restart);
    let command = Command::RotateCa(Wish { cluster_ca: ClusterCa::Kubernetes, until, workloads, concurrency: 3 });

    // The second run has nothing to restart.
    for warns in [true, false] {
        let operator = Operator::default();

        operator.run(&fake, &inv, &command).await.unwrap_or_else(|error| panic!("{}", error.report()));

        assert_eq!(operator.text().contains("each kubelet restarts without a drain"), warns, "{}", operator.text());
    }
}
