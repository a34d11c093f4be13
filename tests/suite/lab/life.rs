//! The fixed part of the life of the kept lab: its installation, its upgrade and its reset. Every run of
//! `tests/run --cluster` has them, so a check belongs here only if every commit needs it. The others are scenarios.
//! These three tests work with both shapes, between which the commits alternate.

use std::time::Instant;

use super::harness::{Lab, stderr, stdout};
use super::network::{change, changed, table};
use super::shape::Shape;
use super::{approver, dns, etcd, install, journal, kept, pki, release, tenants, upgrade};
use crate::released::fields;

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn install() {
    let begun = Instant::now();
    let lab = &kept::create();
    println!("== {} s: hosts and bundles", begun.elapsed().as_secs());

    lab.is_cut_off();
    dns::add_entry(lab, &[&lab.inventory(), &kept::next_inventory(lab)]);
    tenants::add_label(lab);
    install::survives_faults(lab);
    journal(lab);
    tenants::arrive(lab, ["cp1", "cp3", Shape::of(lab).workload_hosts()[0]]);
    kept::mark_as_installed(lab);

    let has_super_admin = |node| lab.exec(node, "test -e /etc/kubernetes/super-admin.conf").0;
    assert_eq!(["cp1", "cp2"].map(has_super_admin), [release::has_super_admin(release::minor(lab)), false]);
    etcd::no_secret_was_recorded(lab);
    // Some facts exist only on the hosts of a cluster.
    lab.json("preflight", &["-i", &lab.inventory()], &[0]);
    let of_absent_hosts: &[&str] = if Shape::of(lab) == Shape::Both { &["facts.w1"] } else { &[] };
    fields::are_in_reports_except(of_absent_hosts, fields::OF_INSTALL, &lab.reports());
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn upgrade() {
    kept::scenario(|lab| {
        kept::update_next_inventory(lab);
        let watcher = match Shape::of(lab) {
            Shape::Workers => upgrade::lives(lab),
            Shape::Both => upgrade::lives_on_hosts_that_do_both(lab),
        };
        approver::apply_and_end_rule(lab);
        watcher.end();
    });
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn reset() {
    let lab = &kept::open();
    is_reset_during_a_rotation(lab);
    empty_hosts_get_certificates_of_external_cas(lab);
    fields::are_in_reports(fields::OF_RESET, &lab.reports());
}

fn is_reset_during_a_rotation(lab: &Lab) {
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

fn empty_hosts_get_certificates_of_external_cas(lab: &Lab) {
    let bank = pki::Bank::open(lab);
    change(lab, |all| drop(all.remove("backup")));
    let inventory = changed(lab, "external.toml", |all| all.extend(table(&pki::Bank::table())));
    let requests = lab.file("requests");
    lab.json("certs csr", &["-i", &inventory, "--out", &requests], &[0]);
    bank.sign(&requests);
    lab.json("certs install", &["-y", "-i", &inventory, "--from", &requests], &[0]);
}
