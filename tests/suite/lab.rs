//! End-to-end tests in the lab, with real components: sshd, systemd, containerd, kubeadm, etcd, a registry, an HTTP
//! server. The tests of `life` and `scenario` share the kept lab. Each other test has its own cluster.
//!
//! The lab needs root and podman's packages; `tests/run --cluster` runs it. It never skips a test: what cannot run fails.

mod addons;
mod adopt;
mod airgap;
mod approver;
mod audit;
mod care;
mod chain;
mod chart;
mod closed_site;
mod component;
mod defaults;
mod delay;
mod dns;
mod drift;
mod endpoint;
mod etcd;
mod external;
mod failed_upgrade;
mod firewall;
mod first_run;
mod fleet;
mod gateway;
mod harness;
mod held_upgrade;
mod install;
mod journals;
mod kept;
mod kills;
mod kube_vip;
mod kubespray;
mod life;
mod load;
mod login;
mod moved;
mod network;
mod night;
mod node_image;
mod nodes;
mod operators;
mod pages;
mod partition;
mod patch;
mod pki;
mod platform;
mod pools;
mod record;
mod recovery;
mod registry;
mod rehearsal;
mod release;
mod repair;
mod rotation;
mod scenario;
mod second_failure;
mod secrets;
mod serving;
mod settings;
mod shape;
mod site;
mod takeover;
mod tenants;
mod tokens;
mod tutorial;
mod upgrade;
mod walk;
mod watcher;
mod way_back;

use harness::{Lab, same, stderr, stdout, wait_for};

/// Hosts as sites have them reboot and lose their links, their faults are named, DNS gets other settings, and a worker
/// leaves.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn site_hosts_report_faults_and_are_removed_cleanly() {
    let lab = Lab::prepare_from("faults", 3, 2, &site::HOSTS);
    lab.applied();
    site::survives_reboots_and_lost_links(&lab);
    endpoint::silent_client_is_disconnected(&lab);
    site::faults_are_named(&lab);
    dns::settings_take_effect(&lab);
    site::worker_with_disks_is_removed(&lab);
}

/// A running cluster is audited, corrected after manual changes, and loses hosts.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn drift_is_corrected_and_hosts_join_again() {
    let lab = Lab::prepare("e2e", 3, 2);
    // The first login of a user leaves files that are not from provision (sudo's lecture, a session).
    lab.done(&["preflight", "-i", &lab.inventory()]);
    let before = lab.footprint("w2");
    lab.applied();
    audit::passes(&lab);
    drift::by_hand(&lab);
    pages::work_in_a_browser(&lab);
    other_cluster_is_refused(&lab);
    kubeconfig(&lab);
    reset_and_rejoin(&lab, &before);
    lost_host(&lab);
    journal(&lab);
}

/// The simplest cluster, whose API endpoint is the first control plane, from the volumes of a split bundle. External
/// CAs sign its certificates, and their keys stay with the owner.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn first_node_endpoint_serves_the_api() {
    let lab = Lab::prepare("plain", 1, 1);
    let bank = pki::Bank::open(&lab);
    let plain =
        lab.edited("plain.toml", |t| {
            t.replace("mode = \"haproxy\"\nimage = \"docker.io/library/haproxy:2.6\"", "mode = \"first-node\"")
                .replacen("[runtime]", &format!("{}[runtime]", pki::Bank::table()), 1)
        });
    let tar = lab.file("media.tar");
    lab.done(&["bundle", "pack", &lab.bundle(), "-o", &tar, "--split", "48MiB"]);
    let volume = format!("{tar}.001");
    let both = ["-i", &plain, "-b", &volume];
    // One volume is missing: the error names it, and no host is contacted.
    std::fs::rename(format!("{tar}.002"), lab.file("left-behind")).unwrap();
    let out = lab.provision(&[&["apply", "-y"][..], &both].concat());
    assert_eq!(out.status.code(), Some(3), "{}", stderr(&out));
    assert!(stderr(&out).contains("media.tar.002"), "{}", stderr(&out));
    std::fs::rename(lab.file("left-behind"), format!("{tar}.002")).unwrap();
    pki::certificates_come_in(&lab, &bank, &plain, &volume);
    lab.done(&[&["apply", "-y"][..], &both].concat());
    let out = lab.provision(&[&["plan", "--detailed-exitcode"][..], &both].concat());
    assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));
    let path = lab.file("admin.conf");
    lab.done(&["kubeconfig", "-i", &plain, "-o", &path]);
    let server = format!("https://{}:6443", lab.address("cp1"));
    assert!(std::fs::read_to_string(&path).unwrap().contains(&server));
    let ready = lab.kubectl(&path, &["get", "nodes", "--no-headers"]);
    assert_eq!(ready.lines().filter(|l| l.contains(" Ready ")).count(), 2, "{ready}");
    pki::certificates_are_renewed(&lab, &bank, &plain);
    pki::keys_stay_where_they_are(&lab, &bank);
    etcd::restored_with_external_cas(&lab, &bank, &plain, &volume);
    operators::exclude_each_other(&lab, &plain, &volume);
    settings::a_wrong_file_is_rolled_back(&lab, &plain, &volume);
    let out = lab.provision(&[&["plan", "--detailed-exitcode"][..], &both].concat());
    assert_eq!(out.status.code(), Some(0), "{}{}", stdout(&out), stderr(&out));
}

/// The API is behind a load balancer of the site, and stays reachable while a control plane is down.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn external_load_balancer_serves_the_api() {
    endpoint::external_load_balancer(&Lab::prepare("balancer", 3, 1));
}

/// One saved plan upgrades by two minor versions under load, although its command is killed.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn chain_of_two_minor_versions_drains_each_worker_once() {
    chain::drains_each_worker_once();
}

/// An update of the kernel's package reboots all nodes under load, although its command is killed.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn package_update_reboots_every_node_without_outage() {
    patch::reboots_every_node_once();
}

/// A cluster that plain kubeadm built with settings of its own is adopted under load, and then upgraded.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn kubeadm_cluster_is_adopted_and_upgraded_under_load() {
    let more = release::upgrade_args();
    adopt::adopted_and_upgraded(&Lab::prepare_from(
        "adopt",
        3,
        2,
        &more.iter().map(String::as_str).collect::<Vec<_>>(),
    ));
}

/// The first part of the next test, which is short enough for CI.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn layout_of_kubespray_is_adopted_and_gets_a_worker() {
    kubespray::adopted(&Lab::prepare_from("spray", 3, 2, &[]));
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn layout_of_kubespray_is_adopted_and_operated_under_load() {
    let more = release::upgrade_args();
    let more: Vec<&str> = more.iter().map(String::as_str).collect();
    kubespray::adopted_and_operated(&Lab::prepare_from("spray", 4, 2, &more));
}

/// A worker joins and leaves, the first control plane is destroyed and replaced, and then another one.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn nodes_are_added_removed_and_replaced() {
    let lab = Lab::prepare("nodes", 5, 2);
    nodes::come_and_go(&lab);
}

/// The key for Secrets and the cluster's CA, which signs the certificates of kubelets, are rotated while a client writes
/// and watches. The API has a virtual address, which moves at the end.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn ca_rotation_keeps_the_cluster_serving() {
    let keys = etcd::Keys::make();
    let more = ["--with", &keys.inventory(), "--endpoint", "keepalived-haproxy"];
    let lab = Lab::prepare_from("ca", 3, 1, &more);
    lab.is_cut_off();
    lab.applied();
    serving::turned_on(&lab);
    rotation::another_key(&lab);
    rotation::another_ca(&lab);
    serving::is_signed(&lab);
    endpoint::virtual_address_moves(&lab);
    etcd::no_secret_was_recorded(&lab);
}

/// A rotation restarts workloads just after a worker has lost its power, and that worker catches up later.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn ca_rotation_starts_no_pod_on_a_dead_worker() {
    rotation::beside_a_dead_worker(&Lab::prepare("dead", 1, 2));
}

/// An external etcd on three hosts: it is built and changed, and a host that lost its disk joins again.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn etcd_runs_on_dedicated_hosts() {
    let lab = Lab::prepare("apart", 1, 3);
    external::lives(&lab);
}

/// The last release installs a cluster, and this build applies the same inventory and bundle under load.
#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn cluster_of_a_release_is_taken_over_without_outage() {
    takeover::under_load(&Lab::prepare("takeover", 1, 1));
}

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn cluster_of_a_release_gets_encryption_without_a_failed_read() {
    takeover::gets_the_defaults(&Lab::prepare("plain", 3, 2));
}

/// A host of one cluster is refused for another cluster.
fn other_cluster_is_refused(lab: &Lab) {
    println!("-- another cluster");
    let other = lab.edited("other.toml", |t| t.replacen("name = \"e2e\"", "name = \"other\"", 1));
    let before = lab.footprint("w1");
    let out = lab.provision(&["apply", "-y", "-i", &other, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    assert!(stderr(&out).contains("it belongs to cluster `e2e`"), "{}", stderr(&out));
    same(&before, &lab.footprint("w1"), "a host was changed");
}

fn kubeconfig(lab: &Lab) {
    println!("-- kubeconfig");
    use std::os::unix::fs::PermissionsExt as _;
    let path = lab.file("admin.conf");
    lab.done(&["kubeconfig", "-i", &lab.inventory(), "-o", &path]);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let nodes = lab.kubectl(&path, &["get", "nodes", "-o", "name"]);
    assert_eq!(nodes.lines().count(), 5, "{nodes}");
    // The namespace of the test pods was removed.
    assert_eq!(lab.kubectl(&path, &["get", "namespace", "provision-verify", "--ignore-not-found"]), "");
    if release::minor(lab) < 22 {
        return;
    }
    let person = lab.file("ann.conf");
    let who = ["--user", "ann", "--group", "viewers", "--ttl", "10m"];
    lab.done(&[&["kubeconfig", "-i", &lab.inventory(), "-o", &person][..], &who].concat());
    lab.kubectl(&path, &["create", "clusterrolebinding", "viewers", "--clusterrole=view", "--group=viewers"]);
    assert!(lab.kubectl(&person, &["get", "pods", "-A", "-o", "name"]).contains("pod/etcd-cp1"));
    let may = lab.kubectl(&person, &["auth", "can-i", "--list"]);
    assert!(!may.contains("secrets"), "{may}");
}

/// After a reset, a host is as it was before `provision` first changed it, and it can join again.
fn reset_and_rejoin(lab: &Lab, before: &str) {
    println!("-- reset and rejoin");
    let out = lab.provision(&["reset", "--host", "w2", "--confirm", "wrong", "-i", &lab.inventory()]);
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    lab.done(&["reset", "--host", "w2", "--confirm", "w2", "-i", &lab.inventory()]);
    let after = lab.footprint("w2");
    same(before, &after, "reset left something behind, or took too much");
    let nodes = lab.kubectl(&lab.file("admin.conf"), &["get", "nodes", "-o", "name"]);
    assert!(!nodes.contains("w2"), "{nodes}");

    // The host cannot reach the control planes. This is refused before anything is changed. When that check is ignored,
    // nothing is started that needs the API.
    let planes: Vec<String> = ["cp1", "cp2", "cp3"].map(|n| lab.address(n)).into();
    for plane in &planes {
        lab.must("w2", &format!("ip route add unreachable {plane}/32"));
    }
    let out = lab.apply();
    assert_eq!(out.status.code(), Some(5), "{}", stderr(&out));
    let said = stderr(&out);
    assert!(said.contains("cp[1-3]: reach: rejected") && said.contains("TCP port 6443 from w2"), "{said}");
    let unasked = lab.edited("unasked.toml", |t| t.replace("[preflight]\n", "[preflight]\nignore = [\"reach\"]\n"));
    let out = lab.provision(&["apply", "-y", "-i", &unasked, "-b", &lab.bundle()]);
    assert_eq!(out.status.code(), Some(1), "{}", stderr(&out));
    let said = stderr(&out);
    assert!(said.contains("failed to reach the API at https://") && said.contains("w2"), "{said}");
    lab.lacks("w2", "/etc/kubernetes/kubelet.conf");
    for plane in &planes {
        lab.must("w2", &format!("ip route del unreachable {plane}/32"));
    }

    // The host loses its power while it joins. The error names it, and the next run cleans up the incomplete join.
    let (code, said) = lab.apply_with_power_loss("join-worker/w2/kubeadm", "w2", "provision-kubeadm-join");
    assert!(code == 1 && said.contains("w2") && said.contains("was it rebooted?"), "{code}: {said}");
    lab.applied();
    lab.settled();
}

/// A host without power: exit code 4 and its name, and no effect on other hosts. When it is back, a run converges.
fn lost_host(lab: &Lab) {
    println!("-- lost host");
    lab.power_off("w1");
    let out = lab.apply();
    assert_eq!(out.status.code(), Some(4), "{}", stderr(&out));
    assert!(stderr(&out).contains("w1"), "{}", stderr(&out));
    // The API reports a node without power as Ready for 40 s, so only a new heartbeat shows that it is back.
    let report = "jsonpath={range .status.conditions[?(@.type==\"Ready\")]}{.status} {.lastHeartbeatTime}{end}";
    let report = || lab.kubectl(&lab.file("admin.conf"), &["get", "node", "w1", "-o", report]);
    let last = report().split_once(' ').unwrap().1.to_owned();
    lab.power_on("w1");
    wait_for("w1 to report again", 90, || {
        let now = report();
        if now.starts_with("True") && !now.ends_with(&last) { Ok(()) } else { Err(now) }
    });
    lab.applied();
    lab.settled();
}

/// The journals of all runs have valid chains of hashes and contain no secret.
fn journal(lab: &Lab) {
    println!("-- journal");
    let journals = lab.journals();
    assert!(journals.len() >= 6, "{journals:?}");
    let token = |word: &str| {
        word.split_once('.').is_some_and(|(a, b)| {
            let plain = |s: &str| s.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
            a.len() == 6 && b.len() == 16 && plain(a) && plain(b)
        })
    };
    for path in &journals {
        let text = std::fs::read_to_string(path).unwrap();
        let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '.'));
        assert_eq!(words.filter(|w| token(w)).count(), 0, "{} holds a token", path.display());
        lab.done(&["journal", "verify", &path.to_string_lossy()]);
    }
    let said = lab.done(&["journal", "verify", "-i", &lab.inventory()]);
    assert!(said.contains("the last hash is that on cp1, "), "{said}");
}
