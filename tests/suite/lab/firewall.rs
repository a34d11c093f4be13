//! The firewall rules of provision on a running cluster.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::harness::{Lab, stderr, stdout};

/// Whether a packet from this machine, which is outside the cluster, gets an answer from the port.
fn answers(lab: &Lab, node: &str, port: u16) -> bool {
    let address: SocketAddr = format!("{}:{port}", lab.address(node)).parse().unwrap();
    match TcpStream::connect_timeout(&address, Duration::from_secs(3)) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::ConnectionRefused,
    }
}

/// The rules close what is not listed, `works` still succeeds with them, rules that lock the operator out are restored, and
/// the rules are removed with the setting.
pub fn closes_what_is_not_listed(lab: &Lab, works: impl Fn()) {
    println!("-- firewall");
    assert!(answers(lab, "w1", 10250) && answers(lab, "cp1", 2379), "the ports were closed before");

    let with = |name: &str, keys: &str| {
        let table = format!("[security.firewall]\nmode = \"nftables\"\n{keys}\n[runtime]");
        lab.edited(name, |t| t.replacen("[runtime]", &table, 1))
    };
    let (rules, bundle) = (with("firewall.toml", ""), lab.bundle());
    lab.done(&["apply", "-y", "-i", &rules, "-b", &bundle]);
    for node in lab.nodes() {
        assert!(answers(lab, &node, 22) && !answers(lab, &node, 10250) && !answers(lab, &node, 9100), "{node}");
        lab.must(
            &node,
            "systemctl is-enabled provision-firewall && ! systemctl list-timers --all | grep firewall-undo",
        );
    }
    assert!(answers(lab, "cp1", 6443) && !answers(lab, "cp1", 2379) && !answers(lab, "cp1", 2380));
    works();
    let out = lab.provision(&["plan", "--detailed-exitcode", "-i", &rules, "-b", &bundle]);
    assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));

    // The rules refuse this machine. The first control plane restores the previous ones, and no other host is changed.
    let wrong = with("locked-out.toml", "ssh_sources = [\"192.0.2.0/24\"]");
    let out = lab.provision(&["apply", "-y", "-i", &wrong, "-b", &bundle]);
    assert_eq!(out.status.code(), Some(1), "{}{}", stdout(&out), stderr(&out));
    assert!(stderr(&out).contains("the host has restored its previous rules"), "{}", stderr(&out));
    let out = lab.provision(&["plan", "--detailed-exitcode", "-i", &rules, "-b", &bundle]);
    assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));

    lab.applied();
    for node in lab.nodes() {
        lab.fails(&node, "nft list table inet provision", "No such file or directory");
        lab.lacks(&node, "/etc/provision/firewall.nft");
    }
    assert!(answers(lab, "w1", 10250) && answers(lab, "cp1", 2379), "the ports stay closed");
}
