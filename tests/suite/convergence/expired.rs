//! Certificates of a cluster have expired: `plan` names them, and the renewal restores what does not serve because of
//! them.

use std::collections::BTreeMap;

use provision::cluster::facts::gather;
use provision::cluster::kubeadm::{Expired, requests};
use provision::core::error::{Error, Kind};
use provision::core::node_paths::{KUBELET_CLIENT, KUBELET_CONF};
use provision::fake::FakeCluster;
use provision::inventory::{CertificatesMode, Inventory, Node};
use provision::ops::certificates::Renew;
use provision::ops::certificates::renewal::{Renewed, placement};
use provision::plan::Plan;

use super::rotation::{context, leaf, running_cluster};
use crate::support::operator::{last_shown, operate};
use crate::support::sweep::{Faulted, Sweep, USUAL};
use crate::support::world::{assert_sound, bundle, connect, inventory, plan_ids, run as execute};

const KEY: &str = include_str!("../../../src/fake/key.pem");
const CA_KEY: &str = "/etc/kubernetes/pki/ca.key";
const PLANES: [&str; 3] = ["cp1", "cp2", "cp3"];

/// A cluster with kubeadm's certificates, whose machines have the current time.
pub async fn whole(inv: &Inventory) -> FakeCluster {
    let fake = running_cluster(inv).await;
    let mut world = fake.world();
    world.now_s = chrono::Utc::now().timestamp();
    for name in PLANES {
        let m = world.machines.get_mut(name).unwrap();
        for (file, subject) in [
            ("etcd/server", name),
            ("etcd/peer", name),
            ("etcd/healthcheck-client", "kube-etcd-healthcheck-client"),
            ("apiserver-etcd-client", "kube-apiserver-etcd-client"),
            ("front-proxy-client", "front-proxy-client"),
        ] {
            let text = leaf(subject, "system:masters");
            m.write(&format!("/etc/kubernetes/pki/{file}.crt"), text.as_bytes(), 0o644, 1);
        }
    }
    drop(world);
    fake
}

fn expire(fake: &FakeCluster, hosts: &[&str], which: impl Fn(&Expired) -> bool + Copy) {
    hosts.iter().for_each(|host| fake.world().end_certificates(host, which));
}

/// The keys of the kubelets' certificates, and the data of etcd. A renewal changes neither.
fn keys_and_etcd_data(fake: &FakeCluster) -> BTreeMap<(String, String), String> {
    let world = fake.world();
    let mut all = BTreeMap::new();
    for (host, m) in &world.machines {
        let key = m.text(KUBELET_CLIENT);
        all.insert((host.clone(), "key".into()), key[key.find("-----BEGIN PRIVATE").unwrap()..].to_owned());
        all.insert((host.clone(), "ca".into()), m.text(CA_KEY));
        let data = m.files.iter().filter(|(path, _)| path.starts_with("/var/lib/etcd"));
        all.extend(data.map(|(path, f)| ((host.clone(), path.clone()), f.digest.to_string())));
    }
    all
}

async fn run(fake: &FakeCluster, inv: &Inventory) -> Result<Renewed, Error> {
    let result = operate(fake, inv, Renew::new(inv)?).await;
    let text = last_shown(&result);
    assert!(!text.contains("PRIVATE") && !text.contains("S0VZ"), "a key was recorded");
    result.map(Option::unwrap)
}

async fn expired_certificates(fake: &FakeCluster, inv: &Inventory) -> Vec<String> {
    let facts = gather(inv, &connect(fake, inv).await.unwrap(), 5).await.unwrap();
    let all = facts.hosts.iter().flat_map(|(host, f)| f.expired().into_iter().map(move |e| format!("{host}: {e}")));
    all.collect()
}

/// Checks that everything serves, that the plan is empty, and that no key and no data was changed.
async fn assert_restored(fake: &FakeCluster, inv: &Inventory, before: &BTreeMap<(String, String), String>, what: &str) {
    assert_sound(fake, what);
    assert_eq!(expired_certificates(fake, inv).await, [""; 0], "{what}");
    assert_eq!(plan_ids(fake, inv, &bundle(inv)).await.unwrap(), [""; 0], "{what}");
    assert_eq!(keys_and_etcd_data(fake), *before, "{what}");
    let world = fake.world();
    for node in inv.nodes() {
        assert!(world.ready(&node.name), "{what}: {}", node.name);
        let m = &world.machines[&node.name];
        assert!(!m.has("/etc/provision/renewing"), "{what}: {}", node.name);
        assert_eq!(m.has(CA_KEY), node.role.is_control_plane(), "{what}: the CA's key on {}", node.name);
    }
    assert!(PLANES.iter().all(|plane| world.api_up(plane)), "{what}");
}

async fn refused(fake: &FakeCluster, inv: &Inventory) -> String {
    let error = plan_ids(fake, inv, &bundle(inv)).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Refused);
    error.report()
}

#[tokio::test(start_paused = true)]
async fn plan_reports_expired_certificates_and_the_renewal_restores_the_cluster() {
    let inv = inventory();
    let fake = whole(&inv).await;
    let before = keys_and_etcd_data(&fake);
    assert_eq!(plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap(), [""; 0]);
    expire(&fake, &["cp1", "cp2", "cp3", "w1", "w2"], |_| true);
    assert!(!fake.world().cluster_up() && !fake.world().ready("w1"));
    let said = refused(&fake, &inv).await;
    for part in [
        "cp[1-3]: certificates: expired: ",
        "/etc/kubernetes/pki/apiserver.crt since 2020-01-01T00:00:00Z",
        "/etc/kubernetes/admin.conf since 2020-01-01T00:00:00Z",
        "w2: certificates: expired: /var/lib/kubelet/pki/kubelet-client-current.pem since 2020-01-01T00:00:00Z",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let done = run(&fake, &inv).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(done.revived, PLANES);
    assert_eq!(done.kubelets, ["cp1", "cp2", "cp3", "w1", "w2"]);
    assert_restored(&fake, &inv, &before, "all ended").await;
    // The certificates are signed on a control plane, so the key of the CA stays there.
    let signed: Vec<String> = fake.world().log.iter().filter(|l| l.contains("sign-certificates")).cloned().collect();
    assert!(signed.len() == 1 && signed[0].starts_with("cp1: "), "{signed:?}");
}

#[tokio::test(start_paused = true)]
async fn control_plane_with_expired_certificates_is_renewed_while_the_others_serve() {
    let inv = inventory();
    let fake = whole(&inv).await;
    let before = keys_and_etcd_data(&fake);
    expire(&fake, &["cp2"], |_| true);
    assert!(fake.world().cluster_up() && !fake.world().api_up("cp2"));
    let said = refused(&fake, &inv).await;
    assert!(said.contains("cp2: certificates: expired: ") && !said.contains("cp1: "), "{said}");
    let log = fake.world().log.len();
    let done = run(&fake, &inv).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!((done.revived, done.kubelets), (vec!["cp2".to_owned()], vec!["cp2".to_owned()]));
    assert_restored(&fake, &inv, &before, "one ended").await;
    // The other control planes are renewed as usual after it.
    let renewals: Vec<String> =
        fake.world().log[log..].iter().filter(|l| l.ends_with("kubeadm certs renew all")).cloned().collect();
    assert_eq!(renewals, ["cp2", "cp1", "cp3"].map(|host| format!("{host}: kubeadm certs renew all")));
}

#[tokio::test(start_paused = true)]
async fn expired_certificate_of_one_kubelet_is_renewed() {
    let inv = inventory();
    for host in ["w1", "cp3"] {
        let fake = whole(&inv).await;
        let before = keys_and_etcd_data(&fake);
        expire(&fake, &[host], Expired::is_of_kubelet);
        assert!(fake.world().cluster_up() && !fake.world().ready(host));
        let said = refused(&fake, &inv).await;
        assert!(said.contains(&format!("{host}: certificates: expired: {KUBELET_CLIENT}")), "{said}");
        let done = run(&fake, &inv).await.unwrap_or_else(|e| panic!("{}", e.report()));
        assert_eq!((done.revived, done.kubelets), (Vec::new(), vec![host.to_owned()]));
        assert_restored(&fake, &inv, &before, host).await;
    }
}

/// The kubelet of the first control plane may have its certificate inside of its kubeconfig.
#[tokio::test(start_paused = true)]
async fn expired_kubelet_certificate_inside_its_kubeconfig_is_renewed() {
    let inv = inventory();
    let fake = whole(&inv).await;
    let conf = fake.world().machines["cp1"].text("/etc/kubernetes/admin.conf");
    let admin = conf.lines().find_map(|l| l.trim().strip_prefix("client-certificate-data: ")).unwrap();
    let own = {
        use base64::Engine as _;
        base64::engine::general_purpose::STANDARD.encode(leaf("system:node:cp1", "system:nodes"))
    };
    let text = conf.replace(admin, &own);
    fake.world().machines.get_mut("cp1").unwrap().write(KUBELET_CONF, text.as_bytes(), 0o600, 1);
    let before = keys_and_etcd_data(&fake);
    expire(&fake, &["cp1"], Expired::is_of_kubelet);
    run(&fake, &inv).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_restored(&fake, &inv, &before, "in the kubeconfig").await;
    let after = fake.world().machines["cp1"].text(KUBELET_CONF);
    let kept = |text: &str, field: &str| text.lines().find(|l| l.contains(field)).map(str::to_owned);
    for field in ["certificate-authority-data", "client-key-data"] {
        assert_eq!(kept(&after, field), kept(&text, field));
    }
}

#[tokio::test(start_paused = true)]
async fn renewal_of_expired_certificates_is_completed_after_any_fault() {
    let inv = inventory();
    let fresh = whole(&inv).await;
    let before = keys_and_etcd_data(&fresh);
    expire(&fresh, &["cp1", "cp2", "cp3", "w1", "w2"], |_| true);
    let renew = async |fake: &FakeCluster| run(fake, &inv).await.map(drop);
    let mut sweep = Sweep::new("renewal of expired certificates", &fresh, &USUAL, renew).await.thinned(2);
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        run(&fake, &inv).await.unwrap_or_else(|e| panic!("{what}: {}", e.report()));
        assert_restored(&fake, &inv, &before, &what).await;
    }
}

/// An expired certificate that no CA signed.
fn self_signed(name: &str, group: Option<&str>, ca: bool) -> String {
    let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    group.into_iter().for_each(|group| params.distinguished_name.push(rcgen::DnType::OrganizationName, group));
    params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ClientAuth];
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    if ca {
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    }
    params.self_signed(&rcgen::KeyPair::from_pem(KEY).unwrap()).unwrap().pem()
}

/// Root on a worker replaces the certificate of the kubelet. Only a certificate of this kubelet by this CA is renewed,
/// and the other nodes are not affected.
#[tokio::test(start_paused = true)]
async fn worker_that_replaces_its_kubelet_certificate_gets_no_new_certificate() {
    let inv = inventory();
    let (node, nodes) = ("system:node:w1", Some("system:nodes"));
    let tries = [
        leaf("kubernetes-admin", "system:masters"),
        leaf("system:node:cp1", "system:nodes"),
        leaf(node, "system:masters"),
        self_signed(node, nodes, false),
        self_signed(node, nodes, true),
    ];
    for (at, text) in tries.into_iter().enumerate() {
        let fake = whole(&inv).await;
        fake.world().machines.get_mut("w1").unwrap().write(KUBELET_CLIENT, (text + KEY).as_bytes(), 0o600, 1);
        let ours = if at < 3 { &["w1", "w2"][..] } else { &["w2"] };
        expire(&fake, ours, Expired::is_of_kubelet);
        let held = fake.world().machines["w1"].text(KUBELET_CLIENT);
        let result = run(&fake, &inv).await;
        if expired_certificates(&fake, &inv).await.is_empty() {
            panic!("try {at}: it got a certificate");
        }
        let error = result.unwrap_err().report();
        assert!(error.contains("w1") && error.contains("gets no new certificate"), "try {at}: {error}");
        assert_eq!(fake.world().machines["w1"].text(KUBELET_CLIENT), held, "try {at}");
        assert!(fake.world().ready("w2") && fake.world().cluster_up(), "try {at}");
    }
}

/// All certificates of external CAs have expired, and installing new ones restores the cluster. `ours` says whether the
/// last control plane gets new ones too.
async fn install_external_certificates(ours: bool) -> (FakeCluster, Result<(), Error>) {
    let mut inv = inventory();
    let fake = whole(&inv).await;
    inv.certificates.mode = CertificatesMode::External;
    let given: Vec<Node> = inv.nodes().into_iter().filter(|n| ours || n.name != "cp3").collect();
    for node in inv.nodes() {
        fake.world().machines.get_mut(&node.name).unwrap().remove_below("/var/lib/kubelet/pki/");
        let all = requests(&inv, &node).unwrap();
        let mut world = fake.world();
        let m = world.machines.get_mut(&node.name).unwrap();
        let kubelet = leaf(&format!("system:node:{}", node.name), "system:nodes");
        m.write("/etc/kubernetes/pki/kubelet.crt", kubelet.as_bytes(), 0o600, 1);
        for request in all.iter().filter(|_| given.contains(&node)) {
            let text = leaf(&request.common_name, request.organization.as_deref().unwrap_or_default());
            m.write(&format!("/var/lib/provision/pki/{}.crt", request.name), text.as_bytes(), 0o600, 1);
        }
        for ca in ["ca", "front-proxy-ca", "etcd-ca"] {
            let text = m.text("/etc/kubernetes/pki/ca.crt");
            m.write(&format!("/var/lib/provision/pki/{ca}.crt"), text.as_bytes(), 0o600, 1);
        }
    }
    expire(&fake, &["cp1", "cp2", "cp3", "w1", "w2"], |e| e.path.starts_with("/etc/"));
    assert!(!fake.world().cluster_up() && !fake.world().ready("w1"));
    let ctx = context(&fake, &inv).await;
    let steps = placement(&ctx, &given, chrono::Utc::now().timestamp(), Vec::new()).await;
    let result = match steps {
        Ok(steps) => execute(ctx, &Plan::of("lab", steps)).await.map(drop),
        Err(error) => Err(error),
    };
    (fake, result)
}

fn assert_all_serve(fake: &FakeCluster) {
    let world = fake.world();
    assert!(PLANES.iter().all(|plane| world.api_up(plane)) && world.nodes.keys().all(|node| world.ready(node)));
    assert!(world.machines.values().all(|m| !m.has("/etc/provision/renewing")));
}

#[tokio::test(start_paused = true)]
async fn certs_install_restores_a_cluster_with_expired_certificates_of_external_cas() {
    let (fake, result) = install_external_certificates(true).await;
    result.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_sound(&fake, "placed");
    assert_all_serve(&fake);

    let (fake, result) = install_external_certificates(false).await;
    let error = result.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("cp3"), "{}", error.report());
    assert!(!fake.world().log.iter().any(|line| line.contains("place-certificates")));
}

/// Otherwise neither could be repaired first: `node remove` is refused while certificates of a remaining control plane
/// have expired.
#[tokio::test(start_paused = true)]
async fn control_plane_is_renewed_while_etcd_on_another_control_plane_is_down() {
    let mut inv = inventory();
    let fake = whole(&inv).await;
    expire(&fake, &["cp2"], |e| e.path.ends_with("/apiserver.crt"));
    fake.world().machines.get_mut("cp3").unwrap().units.get_mut("containerd.service").unwrap().active = false;
    assert!(fake.world().api_up("cp1") && !fake.world().api_up("cp2"));
    inv.verify.timeout_s = 0;
    let error = run(&fake, &inv).await.unwrap_err();
    assert!(error.host() == Some("cp3") && error.report().contains("provision node remove cp3"), "{}", error.report());
    assert!(fake.world().api_up("cp2"), "{}", error.report());
    assert_eq!(expired_certificates(&fake, &inv).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn renewal_is_refused_for_an_expired_ca_or_a_failed_control_plane() {
    let inv = inventory();
    // A control plane is down for another reason, while another one serves.
    let fake = whole(&inv).await;
    expire(&fake, &["cp2"], |e| e.path.ends_with("/apiserver.crt"));
    fake.world().machines.get_mut("cp3").unwrap().remove_below("/etc/kubernetes/manifests/kube-scheduler.yaml");
    let log = fake.world().log.len();
    let error = run(&fake, &inv).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("cp3"), "{}", error.report());
    assert_eq!(fake.world().log.len(), log);
    // The CA itself has expired.
    let fake = whole(&inv).await;
    let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(2021, 1, 1);
    let ended = params.self_signed(&rcgen::KeyPair::from_pem(KEY).unwrap()).unwrap().pem();
    for machine in fake.world().machines.values_mut() {
        machine.write("/etc/kubernetes/pki/ca.crt", ended.as_bytes(), 0o644, 1);
    }
    let error = run(&fake, &inv).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("a CA expired"), "{}", error.report());
}
