//! A site with dual stack, an MTU of 1400, a registry of its own, raw manifests and a held package, which then loses all
//! its hosts.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use super::etcd::{Keys, backup_of};
use super::harness::{Lab, stderr, stdout};
use super::load::kubectl;
use crate::packages::repository::{Debs, Key};
use crate::registry::running::docker_registry_at;
use crate::support::server::Server;

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf -n shop";
const NODES: [(&str, &str); 2] = [("cp1", "fd00:48::11"), ("w1", "fd00:48::21")];

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn dual_stack_cluster_with_a_registry_is_restored_onto_new_hosts() {
    let (dir, upstream, older) = (tempfile::tempdir().unwrap(), Server::start(), Debs::new());
    let lab = Lab::prepare_with("closed", 1, 1, Some(&tables(dir.path(), &upstream)));
    let gateway = lab.address("cp1").rsplit_once('.').map(|(network, _)| format!("{network}.1:5000")).unwrap();
    let registry = docker_registry_at(gateway, dir.path(), "", "");
    describe_site(&lab, &registry.address);
    older.add("pt-held", "1", "", "");
    for (node, second) in NODES {
        wire(&lab, node, second);
        std::fs::copy(
            older.dir.path().join("pool/pt-held_1.deb"),
            format!("/proc/{}/root/root/held.deb", lab.pid(node)),
        )
        .unwrap();
        lab.must(node, "dpkg -i /root/held.deb");
    }
    lab.must("w1", "apt-mark hold pt-held");

    println!("-- an empty registry");
    refused(&lab, "lacks images that the nodes must pull: docker.io/library/haproxy:2.6");
    let target = format!("{}/site", registry.address);
    lab.done(&["bundle", "push", &target, "-b", &lab.bundle(), "--allow-unsigned", "--plain-http", "--images-only"]);
    let plan = lab.done(&["plan", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    assert!(plan.contains("w1: packages: the host holds pt-held"), "{plan}");

    println!("-- installation");
    lab.applied();
    lab.settled();
    lab.must("cp1", "grep -x 2 /usr/share/pt/pt-held");
    lab.must("w1", "grep -x 1 /usr/share/pt/pt-held && cd /proc/sys/net && grep -x 2 ipv6/conf/eth0/accept_ra");
    lab.must("w1", "grep -x 2 /proc/sys/net/ipv4/conf/site.100/rp_filter");
    let pulls = std::fs::read_to_string(dir.path().join("access.log")).unwrap();
    assert!(
        pulls.lines().any(|line| line.starts_with(&lab.address("w1")) && line.contains("haproxy/blobs/")),
        "{pulls}"
    );
    pods_reach_each_other(&lab);

    println!("-- an update that apt would not install");
    let pin = "printf 'Package: pt-held\\nPin: version 1\\nPin-Priority: 1001\\n' >/etc/apt/preferences.d/site";
    lab.must("w1", &format!("apt-mark unhold pt-held && {pin}"));
    refused(&lab, "w1: packages: apt-get would not install the bundle's version of pt-held");
    assert_eq!(kubectl(&lab, "get node w1 -o 'jsonpath={.spec.unschedulable}'"), "");
    lab.must("w1", "rm /etc/apt/preferences.d/site");
    lab.applied();
    lab.must("w1", "grep -x 2 /usr/share/pt/pt-held");

    println!("-- a restore onto hosts that are all new");
    let keys = Keys::make();
    kubectl(&lab, "-n shop create configmap before");
    let backup = backup_of(&lab, &keys, &lab.inventory());
    // One after the other, because this machine has its address in the lab's network only while a node runs.
    for (node, second) in NODES {
        lab.destroy(node);
        lab.rebuild(node);
        wire(&lab, node, second);
    }
    let (inventory, bundle, secret) = (lab.inventory(), lab.bundle(), keys.secret());
    let restore = ["etcd", "restore", "-i", &inventory, "-b", &bundle, &backup, "--identity", &secret];
    lab.done(&[&restore[..], &["--allow-unsigned", "--confirm", lab.name()]].concat());
    kubectl(&lab, "-n shop get configmap before");
    pods_reach_each_other(&lab);
    lab.settled();
}

/// Returns the file with the tables that change the bundle.
fn tables(dir: &Path, upstream: &Server) -> String {
    let (key, debs) = (Key::new("Archive"), Debs::new());
    debs.add("pt-held", "2", "", "").publish(upstream, &key, "");
    key.export(&dir.join("keys.gpg"), false);
    std::fs::write(dir.join("installed.txt"), "deb pt-held 1 all\n").unwrap();
    let (base, at, manifest) =
        (&upstream.base, dir.display(), concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/closed_site.yaml"));
    let text = format!(
        "[packages]\nreboot = \"never\"\n[[packages.repository]]\nname = \"site\"\ntype = \"deb\"\nurl = \"{base}/deb\"\n\
         suite = \"stable\"\ncomponents = [\"main\"]\nkeyring = \"{at}/keys.gpg\"\nupdates = \"{at}/installed.txt\"\n\
         [upgrade]\nsoak_s = 1\n[[manifests]]\nname = \"web\"\npath = \"{manifest}\"\nnamespace = \"shop\"\n\
         [defaults.tuning.sysctls]\n\"net.ipv4.conf.site/100.rp_filter\" = \"2\"\n"
    );
    std::fs::write(dir.join("site.toml"), text).unwrap();
    format!("{at}/site.toml")
}

/// Adds the networks and the registry. With this endpoint, only the manifest needs the image of the load balancer.
fn describe_site(lab: &Lab, registry: &str) {
    let mut text = std::fs::read_to_string(lab.inventory()).unwrap();
    let mut replace = |old: &str, new: String| {
        assert!(text.contains(old), "{old}: {text}");
        text = text.replace(old, &new);
    };
    replace("image = \"docker.io/library/haproxy:2.6\"\nmode = \"haproxy\"", "mode = \"first-node\"".into());
    for (v4, v6) in [("10.244.0.0/16", "fd00:244::/56"), ("10.96.0.0/16", "fd00:96::/112")] {
        replace(&format!("\"{v4}\""), format!("\"{v4}\", \"{v6}\""));
    }
    for (node, second) in NODES {
        replace(&format!("name = \"{node}\""), format!("name = \"{node}\"\nsecond_address = \"{second}\""));
    }
    let table = format!("[registry]\nmode = \"external\"\nurls = [\"http://{registry}\"]\nprefix = \"site\"\n");
    std::fs::write(lab.inventory(), format!("{text}\n{table}")).unwrap();
}

/// Gives a host its second address, a route as from an advertisement, a small MTU, and an interface with a dot.
fn wire(lab: &Lab, node: &str, second: &str) {
    lab.must(
        node,
        &format!(
            "ip link set eth0 mtu 1400 && ip address add {second}/64 dev eth0 nodad && sysctl net.ipv6.conf.eth0.accept_ra=1 && \
             ip -6 route add default via fe80::1 dev eth0 proto ra && ip link add site.100 type bridge"
        ),
    );
}

fn refused(lab: &Lab, words: &str) {
    let out = lab.apply();
    assert!(out.status.code() == Some(5) && stderr(&out).contains(words), "{}{}", stdout(&out), stderr(&out));
}

/// The pod of the worker reads a large file from every address of both pods and of their Service.
fn pods_reach_each_other(lab: &Lab) {
    let fetch = |address: &str| {
        let url = SocketAddr::new(address.parse::<IpAddr>().unwrap(), 8080);
        format!("busybox timeout 5 busybox wget -qO- http://{url}/large | busybox cmp - /served/large")
    };
    let pod = format!("$({KUBECTL} get pods -l app=web --field-selector spec.nodeName=w1 -o name)");
    let both_ready = format!("{KUBECTL} wait --for=condition=Ready pods -l app=web --timeout=5s | wc -l | grep -x 2");
    lab.until(
        "cp1",
        "both pods",
        180,
        &format!("{both_ready} && {KUBECTL} exec {pod} -c web -- busybox grep -x 1400 /sys/class/net/eth0/mtu"),
    );
    super::harness::wait_for("traffic over both families", 120, || {
        let addresses = kubectl(
            lab,
            "-n shop get pods,service -o 'jsonpath={.items[*].status.podIPs[*].ip} {.items[*].spec.clusterIPs[*]}'",
        );
        let all: Vec<String> = addresses.split_whitespace().map(fetch).collect();
        let (works, printed) = lab.exec("cp1", &format!("{KUBECTL} exec {pod} -c web -- sh -c '{}'", all.join(" && ")));
        let is_complete = all.len() == 6 && addresses.matches("fd00:").count() == 3;
        if works && is_complete { Ok(()) } else { Err(format!("{addresses}: {printed}")) }
    });
}
