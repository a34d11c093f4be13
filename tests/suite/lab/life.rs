//! The life of one highly available cluster on hosts as sites have them, from its installation to its reset. Every run of
//! `tests/run --cluster` has it, so a part that needs no cluster of its own belongs here only if every commit needs it.

use std::time::Instant;

use super::etcd::{self, Keys};
use super::harness::{Lab, concurrently, stderr, stdout};
use super::network::{change, changed, table};
use super::{addons, dns, install, journal, nodes, pki, release, settings, site, tenants, upgrade};

type Part = fn(&Lab, &Keys);

const PARTS: [(&str, Part); 9] = [
    ("installation with kills", installed),
    ("status, audit, certificates, and the repair of addons", inspected),
    ("approved upgrade under load", |lab, _| upgrade::lives(lab)),
    ("changed settings under load", |lab, _| settings::are_rolled_under_load(lab)),
    ("backups, loss of two control planes, restore", restored),
    ("replacement of a worker", |lab, _| nodes::worker_is_replaced(lab)),
    ("certs renew", renewed),
    ("start of a rotation, and reset", reset),
    ("fields of JSON", fields),
];

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn cluster_is_installed_upgraded_restored_and_reset() {
    let (keys, begun) = (Keys::make(), Instant::now());
    let (backups, upgrade) = (keys.inventory(), release::upgrade_args());
    let more: Vec<&str> = upgrade.iter().map(String::as_str).chain(site::HOSTS).chain(["--with", &backups]).collect();
    let lab = Lab::prepare_from("life", 3, 2, &more);
    println!("== {} s: hosts and bundles", begun.elapsed().as_secs());
    for (name, part) in PARTS {
        let begun = Instant::now();
        part(&lab, &keys);
        println!("== {} s: {name}", begun.elapsed().as_secs());
    }
}

fn installed(lab: &Lab, _: &Keys) {
    lab.is_cut_off();
    let [_, next] = release::upgrade();
    dns::add_entry(lab, &[&lab.inventory(), &lab.file(&format!("{next}/inventory.toml"))]);
    tenants::add_label(lab);
    install::survives_faults(lab);
    journal(lab);
    tenants::arrive(lab, ["cp1", "cp3", "w1"]);
}

fn inspected(lab: &Lab, _: &Keys) {
    concurrently(&[
        &|| assert!(lab.done(&["status", "-i", &lab.inventory()]).contains("HEALTHY")),
        &|| drop(lab.json("preflight", &["-i", &lab.inventory()], &[0])),
        &|| drop(lab.json("audit", &["-i", &lab.inventory()], &[0, 2])),
        &|| etcd::certificates_are_checked(lab),
    ]);
    // On this host it is a disk of its own.
    lab.must("cp1", "stat -c %a /var/lib/etcd | grep -x 700");
    etcd::secrets_are_encrypted(lab);
    addons::are_missed_and_repaired(lab);
}

fn restored(lab: &Lab, keys: &Keys) {
    lab.must("cp1", "kubectl --kubeconfig /etc/kubernetes/admin.conf create configmap before");
    etcd::backed_up(lab, keys);
    let backup = etcd::backed_up_by_itself(lab, keys);
    lab.must("cp1", "kubectl --kubeconfig /etc/kubernetes/admin.conf create configmap after");
    etcd::lost_and_restored(lab, keys, &backup);
}

fn renewed(lab: &Lab, _: &Keys) {
    etcd::certificates_are_renewed(lab);
    tenants::serve(lab);
    assert!(lab.applied().ends_with("no changes\n"));
    concurrently(&[&|| lab.settled(), &|| dns::has_entry(lab), &|| etcd::no_secret_was_recorded(lab)]);
}

fn reset(lab: &Lab, _: &Keys) {
    let inventory = lab.inventory();
    let rotation = ["--ca", "front-proxy", "--until", "trust", "--confirm", lab.name(), "-i", &inventory];
    assert_eq!(lab.json("certs rotate-ca", &rotation, &[0])["reached"], "trust");
    let status = stdout(&lab.provision(&["status", "-i", &inventory]));
    assert!(
        status.lines().take(3).any(|line| line.contains("rotate-ca")),
        "the open rotation is not at the top: {status}"
    );
    lab.done(&["reset", "--all", "--confirm", lab.name(), "-i", &inventory]);
    for node in lab.nodes() {
        lab.lacks(
            &node,
            "/etc/kubernetes /etc/provision /var/lib/provision /var/lib/etcd/member /var/lib/kubelet/*.yaml",
        );
        lab.lacks(&node, "/usr/local/bin/kube* /usr/local/bin/containerd* /etc/systemd/system/kubelet.service*");
        let (_, running) = lab.exec(&node, "ps -e -o comm=");
        let is_ours = |name: &str| ["kube", "containerd", "etcd", "haproxy"].iter().any(|ours| name.starts_with(ours));
        assert!(running.contains("systemd") && !running.lines().any(is_ours), "{node}: {running}");
    }
    let out = lab.provision(&["status", "-i", &inventory]);
    assert_eq!(out.status.code(), Some(1), "{}{}", stdout(&out), stderr(&out));
}

/// The hosts are empty again, so they can get certificates of external CAs.
fn fields(lab: &Lab, _: &Keys) {
    let bank = pki::Bank::open(lab);
    change(lab, |all| drop(all.remove("backup")));
    let inventory = changed(lab, "external.toml", |all| all.extend(table(&pki::Bank::table())));
    let requests = lab.file("requests");
    lab.json("certs csr", &["-i", &inventory, "--out", &requests], &[0]);
    bank.sign(&requests);
    lab.json("certs install", &["-y", "-i", &inventory, "--from", &requests], &[0]);
    crate::released::fields::are_in_the_reports_of_a_cluster(&lab.reports());
}
