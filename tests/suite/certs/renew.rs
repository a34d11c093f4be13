//! A rolling renewal of certificates on machines in memory, and the refusals of the command.

use std::process::{Command, Stdio};
use std::sync::Arc;

use provision::action::execute::Context;
use provision::core::error::{Kind, Result};
use provision::core::node_paths::{CLAIM_FILE, CNI_CONF};
use provision::fake::{FakeCluster, Fault};
use provision::ops::certificates::Renew;
use provision::ops::certificates::renewal::{Renewed, placement};
use provision::plan::Plan;

use crate::support::operator::{self, Operator, Shown, last_shown, operate};
use crate::support::running_cluster::{INVENTORY, KEY, running_cluster};
use crate::support::sweep::{Faulted, Sweep};
use crate::support::world::run;

/// This file marks a node on which a renewal has begun.
const MARK: &str = "/etc/provision/renewing";

fn log(cluster: &FakeCluster) -> Vec<String> {
    let world = cluster.world();
    assert!(world.violations.is_empty(), "{:?}", world.violations);
    world.log.iter().map(|line| line.trim().to_owned()).collect()
}

/// The steps on each control plane, one control plane after the other.
fn on_each(steps: &[&str]) -> Vec<String> {
    let lines = |host: &str| steps.iter().map(|step| format!("{host}: {step}")).collect::<Vec<_>>();
    ["cp1", "cp2", "cp3"].into_iter().flat_map(|host| lines(host).into_iter()).collect()
}

/// The log without addresses.
fn steps(cluster: &FakeCluster) -> Vec<String> {
    let short = |line: String| {
        if line.contains("served-certificates") { line[..line.find(" 192").unwrap()].into() } else { line }
    };
    log(cluster).into_iter().map(short).collect()
}

/// The control planes with the name of their cluster, which the command requires.
async fn claimed_cluster() -> (FakeCluster, Context) {
    let (cluster, ctx, _) = running_cluster().await;
    cluster.world().machines.values_mut().for_each(|m| m.write(CLAIM_FILE, b"lab\n", 0o644, 1));
    (cluster, ctx)
}

async fn renew(cluster: &FakeCluster, ctx: &Context) -> Result<Renewed> {
    operate(cluster, &ctx.inventory, Renew::new(&ctx.inventory)?).await.map(Option::unwrap)
}

#[tokio::test(start_paused = true)]
async fn etcd_and_api_server_that_reload_certificates_are_not_restarted_by_a_renewal() {
    let (cluster, ctx) = claimed_cluster().await;
    let result = renew(&cluster, &ctx).await;
    let shown = last_shown(&result);
    result.unwrap();
    let wanted = on_each(&[
        "left-over provision-kubeadm-renew",
        "kubeadm certs renew all",
        "static-pod-restart kube-controller-manager 20",
        "static-pod-restart kube-scheduler 20",
        "served-certificates",
    ]);
    assert_eq!(steps(&cluster), wanted);
    assert!(shown.contains("kubeadm certs renew all") && !shown.contains(KEY));
}

#[tokio::test(start_paused = true)]
async fn etcd_and_api_server_that_still_serve_the_old_certificate_are_restarted() {
    let (cluster, ctx) = claimed_cluster().await;
    cluster.world().reads_once = ["etcd", "kube-apiserver"].map(str::to_owned).into();
    renew(&cluster, &ctx).await.unwrap();
    let wanted = on_each(&[
        "left-over provision-kubeadm-renew",
        "kubeadm certs renew all",
        "static-pod-restart kube-controller-manager 20",
        "static-pod-restart kube-scheduler 20",
        "served-certificates",
        "static-pod-recreate etcd",
        "static-pod-recreate kube-apiserver",
        "static-pod-recreate kube-controller-manager",
        "static-pod-recreate kube-scheduler",
    ]);
    assert_eq!(steps(&cluster), wanted);
}

#[tokio::test(start_paused = true)]
async fn static_pod_that_the_kubelet_restarts_only_after_a_delay_is_recreated() {
    let (cluster, ctx) = claimed_cluster().await;
    cluster.world().held_back.insert("kube-scheduler".into());
    renew(&cluster, &ctx).await.unwrap();
    let recreated: Vec<String> = steps(&cluster).into_iter().filter(|l| l.contains("recreate")).collect();
    assert_eq!(recreated, on_each(&["static-pod-recreate kube-scheduler"]));
}

#[tokio::test(start_paused = true)]
async fn renewal_is_refused_while_a_control_plane_component_is_down() {
    for path in ["etcd", "kube-apiserver", "kube-scheduler"] {
        let (cluster, mut ctx) = claimed_cluster().await;
        Arc::make_mut(&mut ctx.inventory).verify.timeout_s = 1;
        let path = format!("/etc/kubernetes/manifests/{path}.yaml");
        cluster.world().machines.get_mut("cp3").unwrap().remove_below(&path);
        let error = renew(&cluster, &ctx).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Refused, "{path}: {error}");
        assert!(error.report().contains("last seen"), "{path}: the cause is missing: {}", error.report());
        assert!(log(&cluster).is_empty(), "{path}");
    }
}

/// Healthy control planes, each with the mark of a run that was killed.
async fn cluster_with_interrupted_renewal() -> (FakeCluster, Context) {
    let (cluster, ctx) = claimed_cluster().await;
    for m in cluster.world().machines.values_mut() {
        let unit = "/etc/systemd/system/kubelet.service";
        for path in [MARK, unit, "/etc/kubernetes/kubelet.conf", CNI_CONF] {
            m.write(path, b"", 0o600, 1);
        }
    }
    (cluster, ctx)
}

fn has_mark(cluster: &FakeCluster) -> bool {
    cluster.world().machines.values().any(|m| m.has(MARK))
}

#[tokio::test(start_paused = true)]
async fn renewal_after_a_killed_renewal_does_not_restart_etcd_of_a_healthy_cluster() {
    let (cluster, ctx) = cluster_with_interrupted_renewal().await;
    let done = renew(&cluster, &ctx).await;
    let done = done.unwrap_or_else(|e| panic!("{}", e.report()));
    assert!(done.revived.is_empty() && done.kubelets.is_empty(), "{done:?}");
    let done = log(&cluster);
    assert!(done.iter().any(|line| line == "cp3: kubeadm certs renew all"), "{done:?}");
    assert!(!done.iter().any(|line| line.contains("static-pod-recreate")), "{done:?}");
    assert!(!has_mark(&cluster));
}

#[tokio::test(start_paused = true)]
async fn certs_install_after_a_killed_run_restarts_etcd_one_control_plane_at_a_time() {
    let (cluster, ctx) = cluster_with_interrupted_renewal().await;
    let given = ctx.inventory.control_planes();
    let steps = placement(&ctx, &given, chrono::Utc::now().timestamp(), Vec::new()).await.unwrap();
    let done = run(ctx, &Plan::of("lab", steps)).await;
    done.unwrap_or_else(|e| panic!("{}", e.report()));
    let done = log(&cluster);
    let at = |step: &str| done.iter().position(|line| line == step).unwrap_or_else(|| panic!("{step}: {done:?}"));
    // The API server of one control plane is restarted, and the control plane is healthy again, before etcd of the next
    // one is restarted.
    assert!(at("cp1: static-pod-recreate kube-apiserver") < at("cp2: static-pod-recreate etcd"), "{done:?}");
    assert!(at("cp2: static-pod-recreate kube-apiserver") < at("cp3: static-pod-recreate etcd"), "{done:?}");
    assert!(!has_mark(&cluster));
}

/// After any failure on one control plane, the next one is not changed.
#[tokio::test(start_paused = true)]
async fn renewal_that_fails_on_one_control_plane_does_not_change_the_next_one() {
    let (start, ctx) = claimed_cluster().await;
    let command = async |cluster: &FakeCluster| renew(cluster, &ctx).await.map(drop);
    let sweep = Sweep::new("renewal of certificates", &start, &[Fault::Die], command).await;
    let next = log(&sweep.reference).iter().position(|line| line.starts_with("cp2: ")).unwrap();
    let mut sweep = sweep.only(|call| call.host == "cp1" && call.logged <= next).unsampled();
    while let Some(Faulted { fake, result, what, .. }) = sweep.next_fault().await {
        let done = log(&fake);
        assert!(result.is_err() && done.iter().all(|line| line.starts_with("cp1: ")), "{what}: {done:?}");
    }
    let operator = Operator { shown: Arc::new(Shown::interrupting()), ..Operator::default() };
    let error = operator.run(&start, &ctx.inventory, &operator::Command::Renew).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Interrupted);
    assert!(log(&start).is_empty());
}

/// Runs the program that signs on a control plane, and checks its result with the real openssl: a certificate of the CA
/// for the existing key of the kubelet.
#[test]
fn certs_sign_issues_a_kubelet_certificate_only_for_the_same_node_and_key() {
    let dir = tempfile::tempdir().unwrap();
    let openssl = |args: &[&str]| {
        let out = Command::new("openssl").current_dir(dir.path()).args(args).output().unwrap();
        assert!(out.status.success(), "{args:?}: {}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap()
    };
    std::fs::write(dir.path().join("ca.crt"), include_str!("../../../src/fake/ca.pem")).unwrap();
    std::fs::write(dir.path().join("ca.key"), include_str!("../../../src/fake/key.pem")).unwrap();
    openssl(&["ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", "own.key"]);
    openssl(&["req", "-new", "-key", "own.key", "-subj", "/O=system:nodes/CN=system:node:cp1", "-out", "own.csr"]);
    let sign =
        ["x509", "-req", "-in", "own.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-set_serial", "7", "-days", "1"];
    openssl(&[&sign[..], &["-outform", "DER", "-out", "old.der"]].concat());
    let inv = provision::inventory::parse(INVENTORY).unwrap().inventory;
    let request = provision::cluster::kubeadm::requests(&inv, &inv.nodes()[0]).unwrap().pop().unwrap();
    let order = |request: &provision::cluster::kubeadm::Request| {
        let old = std::fs::read(dir.path().join("old.der")).unwrap();
        serde_json::json!({
            "cert": dir.path().join("ca.crt"), "key": dir.path().join("ca.key"),
            "leaves": [{ "request": request, "old": old }],
        })
    };
    let run = |order: serde_json::Value| {
        std::fs::write(dir.path().join("order"), order.to_string()).unwrap();
        let stdin = std::fs::File::open(dir.path().join("order")).unwrap();
        Command::new(env!("CARGO_BIN_EXE_provision")).args(["certs", "sign"]).stdin(stdin).output().unwrap()
    };
    let out = run(order(&request));
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let signed: serde_json::Value = serde_json::from_slice(&out.stdout).unwrap();
    std::fs::write(dir.path().join("new.crt"), signed["certificates"][0].as_str().unwrap()).unwrap();
    openssl(&["verify", "-purpose", "sslclient", "-CAfile", "ca.crt", "new.crt"]);
    let key_of = |args: &[&str]| openssl(args);
    assert_eq!(
        key_of(&["x509", "-in", "new.crt", "-noout", "-pubkey"]),
        key_of(&["pkey", "-in", "own.key", "-pubout"])
    );
    let subject = openssl(&["x509", "-in", "new.crt", "-noout", "-subject", "-checkend", "30000000"]);
    assert!(subject.contains("system:nodes") && subject.contains("system:node:cp1"), "{subject}");
    // Requests for another node and for an administrator are refused.
    for name in ["system:node:cp2", "kubernetes-admin"] {
        let other = provision::cluster::kubeadm::Request { common_name: name.into(), ..request.clone() };
        let out = run(order(&other));
        let said = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success() && out.stdout.is_empty() && said.contains("system:node:cp1"), "{said}");
        assert!(!said.contains("PRIVATE"), "{said}");
    }
}

/// `provision` cannot renew the certificates of external CAs. The command says what to do before it contacts any host.
#[test]
fn certs_renew_with_external_cas_is_refused_with_a_hint() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("inventory.toml");
    std::fs::write(&path, include_str!("../../../inventories/external-ca.toml")).unwrap();
    std::fs::create_dir(dir.path().join("pki")).unwrap();
    for ca in ["ca", "front-proxy-ca", "etcd-ca"] {
        std::fs::write(dir.path().join(format!("pki/{ca}.crt")), include_str!("../../../src/fake/ca.pem")).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    let command = command.args(["certs", "renew", "--yes", "-i"]).arg(&path);
    let out = command.stdin(Stdio::null()).output().unwrap();
    let said = String::from_utf8_lossy(&out.stderr);
    assert_eq!(out.status.code(), Some(5), "{said}");
    assert!(
        said.contains("certs csr") && said.contains("certs install") && said.contains("nothing was changed"),
        "{said}"
    );
}

#[test]
fn certs_renew_without_a_terminal_requires_yes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("inventory.toml");
    std::fs::write(&path, INVENTORY.replace("user = \"root\"", "")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    let out = command.args(["certs", "renew", "-i", path.to_str().unwrap()]).stdin(Stdio::null()).output().unwrap();
    assert_eq!(out.status.code(), Some(5));
    assert!(String::from_utf8_lossy(&out.stderr).contains("--yes"));
}
