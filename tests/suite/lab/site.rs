//! A cluster on hosts as sites have them: see `src/lab/site.sh`.

use super::approver::{self, approved};
use super::harness::{Lab, patience, stderr, stdout, wait_for};
use super::load::deploy;

/// The arguments of `lab up` for these hosts.
pub const HOSTS: [&str; 2] = ["--os", "site"];

/// Every node is rebooted and loses its link. Pods then reach pods, Services, DNS, and a server that has no route to them.
pub fn survives_reboots_and_lost_links(lab: &Lab) {
    println!("-- reboots and lost links");
    lab.must("cp1", "! command -v tar && ! ip route | grep default && systemctl is-active firewalld NetworkManager");
    lab.must(
        "w1",
        "sudo -V 2>&1 | grep sudo-rs && ufw status | grep -w active && systemctl is-active systemd-networkd",
    );
    let outside = format!("{}:22", lab.add_host("outside3", 200));
    let known_hosts = format!("UserKnownHostsFile={}", lab.file("known_hosts"));
    let provision = lab.command(&[]);
    let status = std::process::Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/hosts.sh"))
        .args(["--confirm", lab.name(), "-i", &lab.inventory(), "-b", &lab.bundle(), "--outside", &outside])
        .args(["--", "-F", "none", "-i", &lab.file("id_ed25519"), "-o", &known_hosts])
        .envs(provision.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .env("PROVISION_BIN", provision.get_program())
        .env("PROVISION_WAIT_S", patience(400).as_secs().to_string())
        .stdin(std::process::Stdio::null())
        .status();
    assert!(status.unwrap().success(), "tests/hosts.sh failed");
    lab.destroy("outside3");
    lab.must("w2", "nmcli -t device | grep -E '^cni0:bridge:unmanaged'");
}

/// A node, a command that breaks it, one that repairs it where the node does not, and what `status` and `plan` report.
const FAULTS: [[&str; 4]; 12] = [
    ["cp1", "ip route del $(ip route show proto 113 | grep -m 1 via)", "", "no route to the pods in 10.244."],
    [
        "cp1",
        "nft 'table ip fault { chain c { type filter hook output priority -200; ip daddr 10.96.0.1 drop; }; }'",
        "nft delete table ip fault",
        "the node does not reach the Service 10.96.0.1",
    ],
    ["cp2", "ip route del 10.96.0.0/16", "", "no route to the Services in 10.96.0.0/16"],
    ["cp2", "echo 0 >/proc/sys/net/ipv4/ip_forward", "", "net.ipv4.ip_forward is not 1"],
    [
        "cp3",
        "ip rule add to 10.244.0.0/24 unreachable pref 9",
        "ip rule del pref 9",
        "no route to the pods in 10.244.0.0/24",
    ],
    ["cp3", "iptables -t nat -F PROVISION-PODS", "", "are not masqueraded"],
    [
        "w1",
        "nft 'table ip fault { chain c { type filter hook forward priority 0; drop; }; }'",
        "nft delete table ip fault",
        "pods do not reach the Service 10.96.0.1",
    ],
    ["w1", "echo 127.0.0.1 localhost >/etc/hosts", "", "does not resolve to 127.0.0.1"],
    [
        "w1",
        "echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables",
        "echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables",
        "net.bridge.bridge-nf-call-iptables is not 1",
    ],
    ["w2", "ip link set cni0 down", "ip link set cni0 up", "cni0 is down"],
    ["w2", "mv /opt/cni/bin/portmap /opt", "mv /opt/portmap /opt/cni/bin", "a file of the CNI plugin is missing"],
    ["w2", "pkill -STOP -x containerd", "pkill -CONT -x containerd", "containerd does not answer"],
];

/// Nodes are broken in ways that leave their units active. `status` and `plan` name each fault, and the nodes repair
/// those that concern their own settings.
pub fn faults_are_named(lab: &Lab) {
    println!("-- faults of nodes");
    deploy(lab, 1);
    let on_all = |line: &str| lab.nodes().iter().for_each(|node| lab.must(node, line));
    on_all("systemctl kill --kill-whom=all -s STOP provision-pod-routes");
    FAULTS.iter().for_each(|[node, breaks, ..]| lab.must(node, breaks));
    on_all("for unit in kubelet containerd provision-pod-routes; do systemctl is-active $unit || exit 1; done");
    let (out, (code, steps)) = std::thread::scope(|scope| {
        let plan = scope.spawn(|| lab.plan());
        (lab.provision(&["status", "-i", &lab.inventory()]), plan.join().unwrap())
    });
    let said = stdout(&out);
    print!("{said}");
    assert!(out.status.code() == Some(1) && said.contains("NOT HEALTHY") && code == 2, "{said}{}", stderr(&out));
    for [node, _, _, fault] in FAULTS {
        assert!(said.lines().any(|l| l.starts_with(&format!("x {node} ")) && l.contains(fault)), "{node}: {fault}");
        let step = steps.iter().find(|step| step["id"] == format!("verify/{node}/node"));
        assert!(step.is_some_and(|step| step["reason"].as_str().unwrap().contains(fault)), "{fault}: {step:#?}");
    }
    FAULTS.iter().for_each(|[node, _, repairs, _]| lab.must(node, repairs));
    on_all("systemctl kill --kill-whom=all -s CONT provision-pod-routes");
    wait_for("a plan without changes", 180, || match lab.plan() {
        (0, _) => Ok(()),
        (_, steps) => Err(steps.iter().map(|step| format!("{} {}\n", step["id"], step["reason"])).collect()),
    });
}

/// Without rules of provision, preflight refuses hosts with firewalld and ufw, and prints commands. After those it passes.
pub fn printed_firewall_commands_are_run(lab: &Lab) {
    println!("-- the commands for firewalld and ufw");
    lab.edited("inventory.toml", |text| {
        let mut all: toml::Table = text.parse().unwrap();
        all["security"].as_table_mut().unwrap().remove("firewall").unwrap();
        all.to_string()
    });
    let out = lab.provision(&["plan", "-i", &lab.inventory(), "-b", &lab.bundle()]);
    let said = stderr(&out);
    assert_eq!(out.status.code(), Some(5), "{said}");
    let report = lab.json("preflight", &["-i", &lab.inventory()], &[5]);
    for node in lab.nodes() {
        let mut findings = report["findings"].as_array().unwrap().iter();
        let finding =
            findings.find(|f| f["host"] == *node && f["check"] == "firewall" && f["severity"] == "error").expect(&said);
        let command = finding["remedy"].as_str().unwrap().split_once("run on the host: ").unwrap().1;
        assert!(said.contains(command), "{said}");
        lab.must(&node, command);
    }
    lab.done(&["preflight", "-i", &lab.inventory()]);
}

/// The worker with separate disks leaves a cluster that requires approvals. Its disks are empty and mounted, and its
/// firewall is as the site had it.
pub fn worker_with_disks_is_removed(lab: &Lab) {
    println!("-- node remove");
    let (inventory, bundle) = (&lab.inventory(), &lab.bundle());
    approver::require(lab, inventory);
    for (command, plan) in [(&["apply"][..], "approvals.json"), (&["node", "remove", "w2"], "remove.json")] {
        let command = [command, &["-i", inventory, "-b", bundle]].concat();
        lab.done(&[&command[..], &["--plan", &approved(lab, &command, plan)]].concat());
    }
    for disk in ["containerd", "kubelet", "etcd"] {
        lab.must(
            "w2",
            &format!("mountpoint /var/lib/{disk} && test -z \"$(ls -A /var/lib/{disk} | grep -v lost+found)\""),
        );
    }
    lab.must("w2", "test -z \"$(firewall-cmd --zone=trusted --list-sources)$(ip route show proto 113)\"");
    lab.must("w2", "rules=$(iptables-save) && ! echo \"$rules\" | grep PROVISION");
    lab.must("w1", &format!("rules=$(ufw show added) && ! echo \"$rules\" | grep -w {}", lab.address("w2")));
    let mut all: toml::Table = std::fs::read_to_string(inventory).unwrap().parse().unwrap();
    all["hosts"].as_array_mut().unwrap().retain(|host| host["name"].as_str() != Some("w2"));
    std::fs::write(inventory, all.to_string()).unwrap();
    let out = lab.provision(&["plan", "--detailed-exitcode", "-i", inventory, "-b", bundle]);
    assert!(out.status.success() && stdout(&out).contains("No changes"), "{}{}", stdout(&out), stderr(&out));
}
