//! The world of these tests: an inventory, a bundle for it, and machines in memory for the planner and the engine.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::StepBy;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use provision::action::execute::Context;
use provision::bundle::{Addon, Artifact, ArtifactKind, BUNDLE_FORMAT, BlobRef, BundleManifest, Member, Verified};
use provision::cluster::facts::Patience;
use provision::core::error::Result;
use provision::core::node_paths::LEASE_DIR;
use provision::core::{Blob, Digest, NullSink};
use provision::engine::{Cancel, Options, RetryPolicy, Summary};
use provision::fake::{FakeCluster, FakeConnector, Machine, MachineLease, NodeRecord};
use provision::host::Connector as _;
use provision::inventory::{self, Arch, Inventory};
pub use provision::ops::Hosts;
use provision::ops::{self, Probing};
use provision::plan::{Plan, Step};

use super::operator;

pub const INVENTORY: &str = r#"
[cluster]
name = "lab"
version = "1.36.2"
[network]
pods = ["10.244.0.0/16"]
services = ["10.96.0.0/16"]
[endpoint]
mode = "haproxy"
[verify]
timeout_s = 5
[[packages.repository]]
name = "debian"
type = "deb"
url = "https://deb.example/debian"
suite = "trixie"
components = ["main"]
keyring = "/k"
names = ["socat"]
[defaults]
user = "root"
key_file = "/k"
[[manifests]]
name = "limits"
path = "limits.yaml"
[[charts]]
name = "hello"
namespace = "shop"
source = { path = "charts/hello" }
values = { message = "hello" }
[[hosts]]
name = "cp1"
role = "control-plane"
address = "192.168.10.11"
[[hosts]]
name = "cp2"
role = "control-plane"
address = "192.168.10.12"
[[hosts]]
name = "cp3"
role = "control-plane"
address = "192.168.10.13"
[[hosts]]
name = "w1"
role = "worker"
address = "192.168.10.21"
labels = { disk = "ssd" }
[[hosts]]
name = "w2"
role = "worker"
address = "192.168.10.22"
taints = ["dedicated=db:NoSchedule"]
"#;

pub fn inventory() -> Inventory {
    read(INVENTORY)
}

pub fn read(text: &str) -> Inventory {
    inventory::parse(text).unwrap_or_else(|d| panic!("{}", inventory::render("test", text, &d))).inventory
}

pub fn artifact(kind: ArtifactKind, name: &str, version: &str, members: &[&str]) -> Artifact {
    // The binaries of Kubernetes differ by version. Everything else is the same in every bundle here.
    let own = kind == ArtifactKind::Binary && name != "runc";
    let digest = if own { Digest::of(format!("{name} {version}").as_bytes()) } else { Digest::of(name.as_bytes()) };
    let blob = |d: Digest| BlobRef { digest: d, size: 7, media_type: "application/octet-stream".into() };
    let mut blobs = vec![blob(digest.clone())];
    if kind == ArtifactKind::Image {
        blobs.push(blob(Digest::of(format!("{name} layer").as_bytes())));
    }
    let members =
        members.iter().map(|m| Member { path: (*m).into(), digest: Digest::of(m.as_bytes()), size: 3, mode: 0o755 });
    Artifact {
        kind,
        name: name.into(),
        version: version.into(),
        arch: Some(Arch::Amd64),
        manifest: digest.clone(),
        digest,
        size: 7,
        source: "https://example.com".into(),
        verified: Verified::LockOnly,
        blobs,
        members: members.collect(),
    }
}

fn addon(kind: ArtifactKind, namespace: &str, name: &str) -> Addon {
    Addon {
        kind,
        namespace: namespace.into(),
        name: name.into(),
        version: "0.1.0".into(),
        digest: Digest::of(name.as_bytes()),
        inputs: Digest::of(b""),
        images: Vec::new(),
        apis: Vec::new(),
        needs: Vec::new(),
        named: Vec::new(),
    }
}

pub fn bundle(inv: &Inventory) -> BundleManifest {
    let version = inv.cluster.version.as_str();
    let mut artifacts: Vec<Artifact> = ["kubeadm", "kubelet", "kubectl", "runc"]
        .iter()
        .map(|n| artifact(ArtifactKind::Binary, n, version, &[]))
        .collect();
    for (name, version, members) in [
        ("containerd", "2.2.1", &["bin/containerd", "bin/ctr"][..]),
        ("cni-plugins", "1.9.0", &["bridge", "host-local", "portmap"]),
        ("etcd", "3.6.8", &["etcd-v3/etcdctl", "etcd-v3/etcdutl"]),
        ("crictl", "1.36.0", &["crictl"]),
        ("helm", "4.2.3", &["linux-amd64/helm"]),
    ] {
        artifacts.push(artifact(ArtifactKind::Archive, name, version, members));
    }
    let addons = [(ArtifactKind::Manifest, "", "limits"), (ArtifactKind::Chart, "shop", "hello")];
    artifacts.extend(addons.iter().map(|(kind, _, name)| artifact(*kind, name, "0.1.0", &[])));
    artifacts.extend(
        [("deb-index", "0"), ("deb/socat", "1.7-1"), ("deb/libwrap0", "7-2")]
            .map(|(name, version)| artifact(ArtifactKind::Package, name, version, &[])),
    );
    let mut images: Vec<String> = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"]
        .map(|i| format!("{i}:v{version}"))
        .into_iter()
        .chain(["etcd:3.6.8-0", "coredns/coredns:v1.12.0", "pause:3.10"].map(str::to_owned))
        .map(|i| format!("registry.k8s.io/{i}"))
        .collect();
    images.extend(["docker.io/library/haproxy:3.2".to_owned(), inv.verify.image.clone()]);
    images.sort();
    images.dedup();
    artifacts.extend(images.iter().map(|i| artifact(ArtifactKind::Image, i, i.rsplit(':').next().unwrap(), &[])));
    BundleManifest {
        format_version: BUNDLE_FORMAT,
        kubernetes: version.into(),
        lock: Digest::of(b"lock"),
        serial: 2_027_013_100,
        git: Vec::new(),
        chain: Vec::new(),
        artifacts,
        addons: addons.map(|(kind, namespace, name)| addon(kind, namespace, name)).into(),
    }
}

/// Hosts without Kubernetes, and a check that each host has the images that it needs before kubeadm runs.
pub fn fresh(inv: &Inventory, bundle: &BundleManifest) -> FakeCluster {
    let fake = FakeCluster::new(&inv.machines(), &inv.cluster.version);
    need(&fake, inv, bundle);
    fake
}

/// Sets the images that a host must have before kubeadm runs.
pub fn need(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest) {
    let planes_only = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "/etcd"];
    let images: Vec<&str> =
        bundle.artifacts.iter().filter(|a| a.kind == ArtifactKind::Image).map(|a| a.name.as_str()).collect();
    for node in inv.nodes() {
        let needed: BTreeSet<String> = images
            .iter()
            .filter(|i| node.role.is_control_plane() || !planes_only.iter().any(|p| i.contains(p)))
            .map(|i| (*i).to_owned())
            .collect();
        fake.world().needed_images.insert(node.name, needed);
    }
}

pub async fn connect(fake: &FakeCluster, inv: &Inventory) -> Result<Hosts> {
    let mut hosts = Hosts::new();
    for node in inv.machines() {
        hosts.insert(node.name.clone(), FakeConnector(fake.clone()).connect(&node).await?);
    }
    Ok(hosts)
}

/// Plans like the commands, with a shorter wait for an API server.
pub async fn plan(inv: &Inventory, bundle: &BundleManifest, hosts: &Hosts) -> Result<Vec<Step>> {
    let patience = Patience { upgrade: Duration::ZERO, answer: Duration::from_secs(2) };
    let plan = ops::survey(inv, bundle, hosts, Probing { concurrency: 5, patience }, |_| {}).await?;
    Ok(plan.steps)
}

/// Runs `apply`, and returns the number of its steps.
pub async fn apply_once(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest) -> Result<usize> {
    let apply = ops::Apply(operator::content(bundle.clone()));
    Ok(operator::operate(fake, inv, apply).await?.unwrap_or(0))
}

/// Executes selected steps, without the sequence of a command.
pub async fn execute(inv: &Inventory, hosts: Hosts, steps: Vec<Step>) -> Result<()> {
    let blob = Box::new(|_: &_| Ok(Blob { pieces: Vec::new() }));
    let context = Context::new(hosts, blob, Arc::new(inv.clone()), Arc::new(NullSink));
    run(context, &Plan::of(&inv.cluster.name, steps)).await.map(drop)
}

/// Executes a plan without pauses between attempts.
pub async fn run(context: Context, plan: &Plan) -> Result<Summary> {
    let retry = RetryPolicy { pauses: vec![Duration::ZERO; 2] };
    let options = Options { retry, ..Options::new("test".into(), "apply", 8) };
    provision::engine::execute(context, plan, &options, Cancel::new()).await
}

/// The ids of the steps in the current plan.
pub async fn plan_ids(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest) -> Result<Vec<String>> {
    let hosts = connect(fake, inv).await?;
    Ok(plan(inv, bundle, &hosts).await?.into_iter().map(|s| s.id.to_string()).collect())
}

#[derive(Debug, PartialEq)]
pub struct Snapshot {
    pub files: BTreeMap<(String, String), (Digest, u32)>,
    units: BTreeMap<(String, String), (bool, bool)>,
    images: BTreeMap<String, BTreeMap<String, String>>,
    packages: BTreeMap<String, BTreeMap<String, String>>,
    nodes: BTreeMap<String, NodeRecord>,
    etcd: BTreeSet<String>,
    test_namespace: bool,
    releases: BTreeMap<String, String>,
    manifests: BTreeSet<String>,
    dns_nodes: usize,
}

impl Snapshot {
    /// Removes what is kept of an init, a join or a restore that did not finish.
    pub fn forget_kept(&mut self) {
        let kept = ["clear", "restore"].map(|what| format!("/var/lib/provision/before-{what}-"));
        self.files.retain(|(_, path), _| !kept.iter().any(|kept| path.starts_with(kept)));
        // The snapshot before an upgrade must exist, but on any control plane that answered at that time.
        for ((host, path), file) in std::mem::take(&mut self.files) {
            let host = if path.starts_with("/var/lib/provision/snapshots/") { String::new() } else { host };
            self.files.insert((host, path), file);
        }
    }
}

/// The state that must be the same whichever way it was reached. `/run` is in memory, so credentials that are left
/// there are not part of the state. Neither are the records beside the lease.
pub fn snapshot(fake: &FakeCluster) -> Snapshot {
    let world = fake.world();
    let mut shot = Snapshot {
        files: BTreeMap::new(),
        units: BTreeMap::new(),
        images: BTreeMap::new(),
        packages: BTreeMap::new(),
        nodes: world.nodes.clone(),
        etcd: world.etcd.keys().cloned().collect(),
        test_namespace: world.test_namespace,
        releases: world.releases.clone(),
        manifests: world.manifests.clone(),
        dns_nodes: world.dns.nodes(),
    };
    for (name, m) in &world.machines {
        shot.images.insert(name.clone(), m.images.clone());
        shot.packages.insert(name.clone(), m.packages.clone());
        for (path, f) in m.files.iter().filter(|(p, _)| !p.starts_with("/run/") && !p.starts_with(LEASE_DIR)) {
            shot.files.insert((name.clone(), path.clone()), (f.digest.clone(), f.mode));
        }
        for (unit, u) in &m.units {
            shot.units.insert((name.clone(), unit.clone()), (u.active, u.enabled));
        }
    }
    shot
}

/// The machines without their leases, which a refused command takes too.
pub fn machines(fake: &FakeCluster) -> Vec<Machine> {
    fake.world().machines.values().map(|m| Machine { lease: MachineLease::default(), ..m.clone() }).collect()
}

pub async fn undisturbed(inv: &Inventory, bundle: &BundleManifest) -> FakeCluster {
    let fake = fresh(inv, bundle);
    apply_once(&fake, inv, bundle).await.unwrap_or_else(|e| panic!("{}", e.report()));
    fake
}

pub fn assert_sound(fake: &FakeCluster, what: &str) {
    let world = fake.world();
    assert!(world.violations.is_empty(), "{what}: {:?}", world.violations);
}

/// Applies until the plan is empty, and returns how many runs that took.
pub async fn converge(
    fake: &FakeCluster,
    inv: &Inventory,
    bundle: &BundleManifest,
    most: usize,
) -> Result<usize, String> {
    let mut last = String::new();
    for times in 1..=most {
        match apply_once(fake, inv, bundle).await {
            Ok(_) if plan_ids(fake, inv, bundle).await.is_ok_and(|ids| ids.is_empty()) => return Ok(times),
            Ok(_) => last = format!("{:?}", plan_ids(fake, inv, bundle).await.map_err(|e| e.to_string())),
            Err(e) => last = e.report(),
        }
    }
    Err(last)
}

/// An independent copy of the current world.
pub fn copy(of: &FakeCluster) -> FakeCluster {
    let fake = FakeCluster::default();
    let world = of.world().clone();
    *fake.world() = world;
    fake
}

/// The calls at which a fault is tried: every 32nd one, or every Nth one with `PROVISION_TEST_CALLS=N`. `N:R` begins with
/// call R, so that other calls can be tried on another day.
pub fn sampled(calls: Range<u64>) -> StepBy<Range<u64>> {
    let wanted = std::env::var("PROVISION_TEST_CALLS").unwrap_or_else(|_| "32".into());
    let (every, first) = wanted.split_once(':').unwrap_or((&wanted, "0"));
    let number = |text: &str| text.parse::<u64>().unwrap_or_else(|_| panic!("PROVISION_TEST_CALLS={wanted}"));
    let every = number(every);
    (calls.start + number(first) % every..calls.end).step_by(usize::try_from(every).unwrap())
}

/// The plan of `provision plan`.
pub async fn planned(fake: &FakeCluster, inv: &Inventory, bundle: &BundleManifest) -> Result<Plan> {
    operator::dry_run(fake, inv, &operator::Command::Apply(bundle.clone())).await
}
