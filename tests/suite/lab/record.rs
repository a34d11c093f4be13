//! Compares the answers of a real cluster with the recording that the tests in memory use: that of the same version or
//! of the nearest one. `PROVISION_LAB_RECORD=tests/data/recorded` writes a new recording instead, into a directory that is
//! named by the version.

use std::path::{Path, PathBuf};

use provision::host::Query;

use super::harness::{Lab, wait_for};
use super::shape::Shape;
use crate::support::recorded::shape::{lost, nearest};
use crate::support::recorded::{RECORDED, file};

/// The name and shell line of what the product runs on cp1 in addition to its probes. A recording contains no token.
const COMMANDS: [(&str, &str); 4] = [
    ("ctr-images", "ctr -n k8s.io images ls"),
    (
        "images-list",
        "kubeadm config images list --kubernetes-version \"$(kubeadm version -o short)\" --image-repository registry.k8s.io",
    ),
    (
        "snapshot",
        concat!(
            "set -- /run/recorded\n",
            include_str!("../../../src/host/remove.sh"),
            include_str!("../../../src/action/execute/etcd_util.sh"),
            include_str!("../../../src/action/backup/snapshot.sh"),
            "rm -rf /run/recorded\n"
        ),
    ),
    (
        "token",
        "kubeadm token create --ttl 15m --description provision | sed -E 's/[a-z0-9]{6}[.][a-z0-9]{16}/abcdef.0123456789abcdef/'",
    ),
];

/// Compares the cluster with the recording, or records it when the variable is set.
pub fn cluster(lab: &Lab) {
    let (_, version) = lab.exec("cp1", "kubeadm version -o short 2>/dev/null");
    match std::env::var_os("PROVISION_LAB_RECORD").map(PathBuf::from) {
        Some(dir) => record(lab, &dir.join(version.trim())),
        None => compare(lab, version.trim()),
    }
}

/// The host, name and shell line of everything that is recorded.
fn questions(lab: &Lab) -> Vec<(&'static str, &'static str, String)> {
    let address = lab.address("cp1");
    let probe = |(host, query, args): (&'static str, Query, &[&'static str])| {
        let args: Vec<&str> = args.iter().map(|a| if *a == "@cp1" { address.as_str() } else { a }).collect();
        (host, query.name(), query.text_with(&args))
    };
    let commands = COMMANDS.into_iter().map(|(name, line)| ("cp1", name, line.to_owned()));
    let nodes = lab.nodes();
    let of_lab = RECORDED.into_iter().filter(|(host, ..)| nodes.iter().any(|node| node == host));
    of_lab.map(probe).chain(commands).collect()
}

fn answer(lab: &Lab, host: &str, line: &str) -> String {
    lab.exec(host, &format!("(\n{line}\n) 2>/dev/null")).1
}

fn record(lab: &Lab, dir: &Path) {
    std::fs::create_dir_all(dir).unwrap();
    for (host, name, line) in questions(lab) {
        let answer = answer(lab, host, &line);
        assert!(!answer.is_empty(), "{host} {name} says nothing");
        std::fs::write(dir.join(file(host, name)), answer).unwrap();
    }
    println!("   recorded in {}", dir.display());
}

fn compare(lab: &Lab, version: &str) {
    let (recorded, dir) = nearest(version);
    println!("-- answers of {version}, as recorded of {recorded}");
    // The recordings are those of dedicated control planes.
    let has_taints = Shape::of(lab) == Shape::Workers;
    for (host, name, line) in questions(lab) {
        // Some recordings do not have every answer.
        let Ok(before) = std::fs::read_to_string(dir.join(file(host, name))) else { continue };
        // A component may be restarting, and then some fields are missing.
        wait_for(&format!("{host} {name} to answer as recorded of {recorded}"), 60, || {
            let answer = answer(lab, host, &line);
            let mut lost = lost(name, &before, &answer);
            lost.retain(|field| has_taints || !field.contains("taints"));
            let begin: String = answer.chars().take(2000).collect();
            if lost.is_empty() { Ok(()) } else { Err(format!("{lost:?} cannot be read of {begin}")) }
        });
    }
}
