//! Three control planes in memory that are members of a cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use provision::action::execute::Context;
use provision::backup::PKI_FILES;
use provision::core::error::Error;
use provision::core::{Digest, Event, Sink};
use provision::fake::{FakeCluster, FakeConnector};
use provision::host::Connector as _;
use provision::inventory;

pub const INVENTORY: &str = r#"
[cluster]
name = "lab"
version = "1.36.2"
[endpoint]
mode = "haproxy"
[verify]
timeout_s = 5
[defaults]
user = "root"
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
"#;
const CA: &[u8] = include_bytes!("../../../src/fake/ca.pem");
pub const KEY: &str = "-----BEGIN RSA PRIVATE KEY-----\nVEhJU0lTU0VDUkVU\n";

/// The content of a file: a certificate, or text that must never be printed.
pub fn content(path: &str) -> Vec<u8> {
    if path.ends_with(".crt") { CA.to_vec() } else { format!("{path} {KEY}").into_bytes() }
}

#[derive(Default)]
pub struct Recorded(Mutex<Vec<String>>);
impl Recorded {
    pub fn text(&self) -> String {
        self.0.lock().unwrap().join("\n")
    }
}
impl Sink for Recorded {
    fn event(&self, event: &Event) {
        self.0.lock().unwrap().push(serde_json::to_string(event).unwrap());
    }
}

/// Returns three control planes that are members, a context for them, and the events that it records.
pub async fn running_cluster() -> (FakeCluster, Context, Arc<Recorded>) {
    let inv = inventory::parse(INVENTORY).unwrap().inventory;
    let cluster = FakeCluster::new(&inv.nodes(), &inv.cluster.version);
    let mut hosts: BTreeMap<_, _> = BTreeMap::new();
    for (id, node) in inv.nodes().iter().enumerate() {
        {
            let mut world = cluster.world();
            world.etcd.insert(node.name.clone(), id as u64);
            world.nodes.insert(node.name.clone(), Default::default());
            let m = world.machines.get_mut(&node.name).unwrap();
            for path in PKI_FILES {
                m.write(path, &content(path), 0o600, 1);
            }
            for path in [
                "/usr/local/bin/etcdctl",
                "/usr/local/bin/kubeadm",
                "/usr/local/bin/kubectl",
                "/etc/kubernetes/admin.conf",
            ] {
                m.write(path, b"", 0o755, 1);
            }
            for pod in ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
                let manifest = format!("spec:\n  containers:\n  - command: [{pod}]\n    image: r.test/{pod}:v1.36.2\n");
                m.write(&format!("/etc/kubernetes/manifests/{pod}.yaml"), manifest.as_bytes(), 0o600, 1);
            }
            m.start("containerd.service", 1);
            m.start("kubelet.service", 1);
        }
        hosts.insert(node.name.clone(), FakeConnector(cluster.clone()).connect(node).await.unwrap());
    }
    let recorded = Arc::new(Recorded::default());
    let sink = Arc::clone(&recorded) as Arc<dyn Sink>;
    let blob = Box::new(|_: &Digest| Err(Error::failed("no blobs here")));
    (cluster, Context::new(hosts, blob, Arc::new(inv), sink), recorded)
}

/// Gives the control planes the keys that kubeadm creates and the machines in memory omit.
pub fn add_keys(fake: &FakeCluster) {
    for machine in fake.world().machines.values_mut().filter(|machine| machine.has("/etc/kubernetes/admin.conf")) {
        for path in PKI_FILES {
            if !machine.has(path) {
                machine.write(path, &content(path), 0o600, 1);
            }
        }
    }
}

/// Makes these machines nodes of another cluster with the same name.
pub fn give_another_ca(fake: &FakeCluster, names: &[&str]) {
    let ca = rcgen::generate_simple_self_signed(["staging".to_owned()]).unwrap().cert.pem();
    for (_, machine) in fake.world().machines.iter_mut().filter(|(name, _)| names.contains(&name.as_str())) {
        machine.write(PKI_FILES[0], ca.as_bytes(), 0o644, 1);
    }
}
