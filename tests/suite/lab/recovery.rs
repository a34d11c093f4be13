//! A cluster with keepalived and a workload meets wrong inventories, loses its quorum, and loses the holder of its address.

use std::time::Instant;

use super::approver::assert_refused;
use super::endpoint::holders;
use super::etcd::{self, Keys};
use super::harness::{Lab, stderr, stdout};
use super::load::{Reader, answers, kubectl};
use super::network::{change, changed};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout=20s";

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn mistakes_are_refused_and_a_lost_quorum_loses_no_data() {
    let keys = Keys::make();
    let lab = Lab::prepare_from("recovery", 3, 1, &["--with", &keys.inventory(), "--endpoint", "keepalived-haproxy"]);
    for part in [
        installed,
        wrong_inventories_are_refused,
        kubelet_is_repaired,
        backup_is_exported,
        quorum_is_lost,
        recovered,
        control_planes_join,
        holder_leaves,
    ] {
        part(&lab);
    }
    etcd::no_secret_was_recorded(&lab);
}

/// A client of the workload on w1.
fn client(lab: &Lab) -> Reader {
    let doors = [format!("{}:30080", lab.address("w1")).parse().unwrap()];
    answers(&doors);
    Reader::start(doors.into())
}

/// All hosts have a proxy in their environment, at which nothing listens.
fn installed(lab: &Lab) {
    for node in lab.nodes() {
        lab.must(&node, "echo https_proxy=http://127.0.0.1:9 >>/etc/environment");
        lab.must(&node, "echo 'Defaults env_keep += https_proxy' >/etc/sudoers.d/proxy");
    }
    let export = r#"cp "$PROVISION_BACKUP" "$PROVISION_SIGNATURE" ~/exported/"#;
    change(lab, |all| drop(all["backup"].as_table_mut().unwrap().insert("export".into(), export.into())));
    // The export of the first backup fails on cp2.
    ["cp1", "cp3"].iter().for_each(|node| lab.must(node, "mkdir /root/exported"));
    lab.applied();

    lab.must("cp1", &format!("{KUBECTL} apply -f - <<'EOF'\n{}\nEOF", include_str!("../../lab/web.yaml")));
}

fn wrong_inventories_are_refused(lab: &Lab) {
    println!("-- wrong inventories");
    let (client, bundle) = (client(lab), lab.bundle());
    // The host keys are swapped with the addresses.
    let swapped = changed(lab, "swapped.toml", |all| {
        all["hosts"][1]["name"] = "cp3".into();
        all["hosts"][2]["name"] = "cp2".into();
    });
    for command in [&["reset", "--host", "cp3"][..], &["node", "remove", "cp3", "-b", &bundle]] {
        let out = lab.provision(&[command, &["--confirm", "cp3", "-i", &swapped]].concat());
        assert_refused(&out, "the cluster has this machine as cp2");
    }

    let stale = changed(lab, "stale.toml", |all| drop(all["hosts"].as_array_mut().unwrap().pop()));
    assert_refused(&lab.provision(&["apply", "-y", "-i", &stale, "-b", &bundle]), "would lose the routes to its pods");
    lab.must("cp2", &format!("test -d /var/lib/etcd/member && ip route | grep 'via {} '", lab.address("w1")));
    client.had_no_failure();
}

fn kubelet_is_repaired(lab: &Lab) {
    println!("-- a kubelet gets another host name, and loses its certificate");
    let client = client(lab);
    lab.must("w1", "hostname renamed && rm /var/lib/kubelet/pki/kubelet-client-* && systemctl restart kubelet");
    let out = lab.provision(&["certs", "check", "-i", &lab.inventory()]);
    assert!(out.status.code() == Some(1) && stderr(&out).contains("the kubelet is gone"), "{}", stderr(&out));

    lab.applied();
    lab.lacks("w1", "/etc/kubernetes/bootstrap-kubelet.conf");
    kubectl(lab, "exec deploy/web -- busybox true");
    assert!(!kubectl(lab, "get nodes").contains("renamed"));
    client.had_no_failure();
}

fn backup_is_exported(lab: &Lab) {
    println!("-- the export of a scheduled backup");
    let (backup, status) = ("systemctl start provision-etcd-snapshot", ["status", "-i", &lab.inventory()]);
    lab.fails("cp2", backup, "failed");
    assert!(lab.done(&status).contains("its export failed with exit 1"));

    lab.must("cp2", &format!("mkdir /root/exported && {backup} && diff -r /root/exported /var/lib/provision-backups"));
    assert!(!lab.done(&status).contains("export"));
}

fn quorum_is_lost(lab: &Lab) {
    println!("-- two of three control planes are destroyed");
    kubectl(lab, "create secret generic after-backup --from-literal=word=newest");
    lab.destroy("cp1");
    lab.destroy("cp3");
    lab.until("cp2", "the end of the API", 60, &format!("! timeout 8 {KUBECTL} get --raw /api/v1/namespaces/default"));

    let (begun, inventory) = (Instant::now(), lab.inventory());
    let status = stdout(&lab.provision(&["status", "-i", &inventory]));
    println!("{status}   status answered after {:.1} s", begun.elapsed().as_secs_f32());
    assert!(status.contains("etcd has 1 of 3 members: no quorum") && status.contains("etcd recover --gone cp1,cp3"));

    assert_refused(&lab.provision(&["reset", "--host", "cp2", "--confirm", "cp2", "-i", &inventory]), "etcd recover");
    assert_refused(
        &lab.provision(&["etcd", "recover", "--dry-run", "-i", &inventory, "-b", &lab.bundle()]),
        "--gone cp1,cp3",
    );
}

fn recovered(lab: &Lab) {
    println!("-- etcd recover");
    let (inventory, bundle, client) = (lab.inventory(), lab.bundle(), client(lab));
    let recover = ["etcd", "recover", "--gone", "cp1,cp3", "--confirm", lab.name(), "-i", &inventory, "-b", &bundle];
    lab.killed_at(
        &recover,
        "cp2",
        "the end of the last member",
        "! pgrep -x etcd && test -e /var/lib/provision/recovery/pending",
    );
    lab.done(&recover);

    lab.must(
        "cp2",
        &format!("{KUBECTL} get secret after-backup -o 'jsonpath={{.data.word}}' | base64 -d | grep -x newest"),
    );
    lab.must("cp2", "test -s /var/lib/provision/recovery/snapshot.db");
    client.had_no_failure();
}

fn control_planes_join(lab: &Lab) {
    lab.rebuild("cp1");
    lab.rebuild("cp3");
    lab.applied();
}

fn holder_leaves(lab: &Lab) {
    println!("-- the holder of the virtual address leaves");
    let inventory: toml::Table = std::fs::read_to_string(lab.inventory()).unwrap().parse().unwrap();
    let address = inventory["endpoint"]["host"].as_str().unwrap();
    let before = holders(lab, address);
    let [holder] = before.as_slice() else { panic!("{address} is on {before:?}") };

    lab.done(&["node", "remove", holder, "--confirm", holder, "-i", &lab.inventory(), "-b", &lab.bundle()]);
    let after = holders(lab, address);
    assert!(after.len() == 1 && after != before, "{address} is on {after:?}");
    lab.must("w1", "ip neighbour flush all && kubectl --kubeconfig /etc/kubernetes/kubelet.conf get node w1");
}
