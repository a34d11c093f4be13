//! The cluster's DNS, as a pod uses it.

use std::net::UdpSocket;
use std::time::Duration;

use super::harness::{Lab, stdout};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";
const API: (&str, &str) = ("kubernetes.default.svc.cluster.local", "10.96.0.1");

/// Whether the source of the lab has CoreDNS. Debian's has none.
pub fn is_installed(lab: &Lab) -> bool {
    !std::fs::read_to_string(lab.inventory()).unwrap().contains("addon/coredns")
}

/// Runs a shell line in a new pod, and returns its output.
fn in_pod(lab: &Lab, line: &str) -> String {
    let image = "--image=docker.io/library/busybox:1.36 --image-pull-policy=Never --restart=Never";
    let ended = format!("{KUBECTL} get pod lookup -o 'jsonpath={{.status.phase}}' | grep -E 'Succeeded|Failed'");
    lab.must("cp1", &format!("{KUBECTL} delete pod lookup --ignore-not-found"));
    lab.must("cp1", &format!("{KUBECTL} run lookup {image} --command -- sh -c '{line}'"));
    lab.until("cp1", "the pod to end", 90, &ended);
    lab.until("cp1", "its output", 30, &format!("{KUBECTL} logs lookup && {KUBECTL} delete pod lookup"))
}

/// Checks that a pod gets the answer for each name.
fn answers(lab: &Lab, expected: &[(&str, &str)]) {
    let names: Vec<&str> = expected.iter().map(|(name, _)| *name).collect();
    let said =
        in_pod(lab, &format!("for n in {}; do echo @; busybox nslookup -type=a $n. 2>&1; done", names.join(" ")));
    assert_eq!(said.matches('@').count(), expected.len(), "{said}");
    for ((name, answer), said) in expected.iter().zip(said.split('@').skip(1)) {
        assert!(said.lines().any(|line| line.ends_with(answer)), "{name}: {said}");
    }
}

/// Starts a name server in the lab's network that answers every query with 192.0.2.`last`, and returns its address.
fn name_server(lab: &Lab, last: u8) -> String {
    let network = lab.address("cp1").rsplit_once('.').unwrap().0.to_owned();
    let socket = UdpSocket::bind(format!("{network}.1:0")).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(600))).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((_, from)) = socket.recv_from(&mut query) {
            // The header has 12 bytes, and the name is followed by a zero, its type and its class.
            let Some(question) = query[12..].iter().position(|b| *b == 0).and_then(|n| query.get(12..n + 17)) else {
                continue;
            };
            let header = [query[0], query[1], 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
            let record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 192, 0, 2, last];
            let _ = socket.send_to(&[&header, question, &record].concat(), from);
        }
    });
    address
}

/// Forwarders, stub zones and hosts entries are one step of a plan, after which pods get their answers. The settings
/// stay in the inventory.
pub fn settings_take_effect(lab: &Lab) {
    println!("-- dns");
    if !is_installed(lab) {
        return;
    }
    // The stub zone contains the cluster's own domain.
    let table = format!(
        "\n[dns]\nforwarders = []\nstub_zones = {{ local = [\"{}\"] }}\n\
         hosts = {{ \"fixed.example\" = [\"192.0.2.9\"], \"fixed.local\" = [\"192.0.2.8\"] }}\n",
        name_server(lab, 2)
    );
    let inventory = lab.edited("inventory.toml", |text| format!("{text}{table}"));
    let plan = stdout(&lab.provision(&["plan", "-v", "-i", &inventory, "-b", &lab.bundle()]));
    assert!(plan.contains("+       192.0.2.9 fixed.example"), "{plan}");
    lab.applied();
    let fixed = [("fixed.example", "192.0.2.9"), ("fixed.local", "192.0.2.8")];
    answers(lab, &[API, fixed[0], fixed[1], ("ldap.local", "192.0.2.2"), ("other.example", "NXDOMAIN")]);

    let forwarders = format!("forwarders = [\"{}\"]", name_server(lab, 1));
    lab.edited("inventory.toml", |text| text.replace("forwarders = []", &forwarders));
    lab.applied();
    answers(lab, &[API, fixed[0], ("other.example", "192.0.2.1")]);
    lab.settled();
}

/// Adds an entry of `dns.hosts` to the inventories, in a site without name servers.
pub fn add_entry(lab: &Lab, inventories: &[&str]) {
    let table = "\n[dns]\nforwarders = []\nhosts = { \"fixed.example\" = [\"192.0.2.9\"] }\n";
    for path in inventories.iter().filter(|_| is_installed(lab)) {
        std::fs::write(path, std::fs::read_to_string(path).unwrap() + table).unwrap();
    }
}

/// Checks that pods still resolve the entry of [`add_entry`].
pub fn has_entry(lab: &Lab) {
    if is_installed(lab) {
        answers(lab, &[API, ("fixed.example", "192.0.2.9"), ("other.example", "NXDOMAIN")]);
    }
}
