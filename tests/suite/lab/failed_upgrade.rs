//! Each recovery of `docs/src/day-two/failed-upgrade.md`, one after the other in the same upgrade.

use std::process::Command;

use super::harness::{Lab, patience, stdout};
use super::load::kubectl;
use super::network::table;
use super::release;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/src/day-two/failed-upgrade.md");

#[test]
#[ignore = "needs a lab: tests/run --cluster"]
fn each_recovery_works_as_printed() {
    let more = release::upgrade_args();
    let lab = Lab::prepare_from("shop", 3, 1, &more.iter().map(String::as_str).collect::<Vec<_>>());
    for part in [
        installed,
        manifests_are_copied_back,
        host_is_lost,
        control_plane_fails,
        control_plane_is_installed_again,
        old_version_returns,
    ] {
        part(&lab);
    }
}

/// The path of a file of the new version. The commands of the page run in its directory.
fn new(lab: &Lab, name: &str) -> String {
    lab.file(&format!("{}/{name}", release::upgrade()[1]))
}

/// The commands in the section with this title that follow this prompt.
fn printed(title: &str, prompt: &str) -> Vec<String> {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with(title)).unwrap();
    let commands: Vec<String> =
        section.lines().filter_map(|line| line.strip_prefix(prompt)).map(str::to_owned).collect();
    assert!(!commands.is_empty(), "{title} has no command after {prompt:?}");
    commands
}

/// Runs the commands of provision in a section. No terminal answers the question of `apply`.
fn follow(lab: &Lab, title: &str) {
    println!("-- {title}");
    let mut backups =
        std::fs::read_dir(new(lab, "backups")).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let backup = backups.find(|name| name.ends_with(".age")).unwrap();

    for line in printed(title, "$ provision ") {
        let line = line.replace("shop-TIME.CA.tar.age", &backup).replace("apply", "apply -y");
        let mut command = lab.command(&line.split_whitespace().collect::<Vec<_>>());
        assert!(command.current_dir(new(lab, "")).status().unwrap().success(), "provision {line}");
    }
}

fn edit_both(lab: &Lab, edit: impl Fn(&mut toml::Table)) {
    for path in [lab.inventory(), new(lab, "inventory.toml")] {
        let mut all = table(&std::fs::read_to_string(&path).unwrap());
        edit(&mut all);
        std::fs::write(path, all.to_string()).unwrap();
    }
}

/// Runs the upgrade, and calls `then` in a step. Returns the exit code and the later output.
fn upgrade(lab: &Lab, step: &str, then: impl FnOnce(&mut std::process::Child)) -> (i32, String) {
    lab.disturbed(&["-i", &new(lab, "inventory.toml"), "-b", &new(lab, "bundle")], step, 0, then)
}

/// Gives the tag of the new API server to an image without one.
fn break_api_server(lab: &Lab, node: &str) {
    let image = format!("registry.k8s.io/kube-apiserver:v{}", release::upgrade()[1]);
    lab.must(node, &format!("ctr -n k8s.io images tag --force docker.io/library/busybox:1.36 {image}"));
}

fn assert_version(lab: &Lab, version: &str) {
    let nodes = kubectl(lab, "get nodes --no-headers");
    assert_eq!(nodes.lines().filter(|line| line.contains(" Ready ") && line.ends_with(version)).count(), 3, "{nodes}");
}

/// The backup is created with the inventory of the new version, as by an operator who has just built its bundle.
fn installed(lab: &Lab) {
    let (identity, signing, password) = (new(lab, "backup.key"), lab.file("signing"), lab.file("password"));
    assert!(Command::new("age-keygen").args(["-o", &identity]).status().unwrap().success());
    let recipient = stdout(&Command::new("age-keygen").args(["-y", &identity]).output().unwrap());
    std::fs::write(&password, "a password").unwrap();
    lab.done(&["bundle", "keygen", "-o", &signing, "--password-file", &password]);
    let public = std::fs::read_to_string(format!("{signing}.pub")).unwrap();

    let (recipient, signer, gate_s) =
        (recipient.trim(), public.lines().last().unwrap(), patience(40).as_secs().max(90));
    let backup = format!("[backup]\nrecipients = ['{recipient}']\nsigners = [{{ name = 'ops', key = '{signer}' }}]");
    edit_both(lab, |all| all.extend(table(&format!("{backup}\n[upgrade]\nsoak_s = 0\ngate_timeout_s = {gate_s}"))));
    std::os::unix::fs::symlink(lab.file(""), new(lab, "old")).unwrap();
    lab.applied();

    kubectl(lab, "create configmap before");
    let key = ["--key", &format!("{signing}.key"), "--password-file", &password];
    lab.done(
        &[&["etcd", "snapshot", "-i", &new(lab, "inventory.toml"), "-o", &new(lab, "backups")][..], &key].concat(),
    );
    kubectl(lab, "create configmap after");
}

fn manifests_are_copied_back(lab: &Lab) {
    println!("-- Continue");
    upgrade(lab, "snapshot/cp1/etcd", |apply| {
        break_api_server(lab, "cp1");
        lab.until("cp1", "the end of the old API server", 180, "! pgrep -x kube-apiserver");
        apply.kill().unwrap();
    });

    lab.must("cp1", &printed("Continue", "cp1# ").join(" && "));
    let own = format!("kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://{}:6443", lab.address("cp1"));
    lab.until("cp1", "the previous API server", 120, &format!("{own} --request-timeout=5s get --raw /readyz"));
}

fn host_is_lost(lab: &Lab) {
    upgrade(lab, "upgrade-control-plane/cp2/kubeadm-upgrade", |apply| {
        lab.destroy("cp2");
        apply.kill().unwrap();
    });

    follow(lab, "Continue without a lost host");
    edit_both(lab, |all| all["hosts"].as_array_mut().unwrap().retain(|host| host["name"].as_str() != Some("cp2")));
}

fn control_plane_fails(lab: &Lab) {
    let (code, output) = upgrade(lab, "upgrade-control-plane/cp3/", |_| break_api_server(lab, "cp3"));
    assert!(code == 1 && output.contains("kube-apiserver"), "{code}: {output}");
}

fn control_plane_is_installed_again(lab: &Lab) {
    follow(lab, "Install the control plane again");
    assert_version(lab, &release::upgrade()[1]);
    kubectl(lab, "get configmap after");
}

fn old_version_returns(lab: &Lab) {
    follow(lab, "Return to the old version");
    assert_version(lab, &release::upgrade()[0]);
    let names = kubectl(lab, "get configmaps -o name");
    assert!(names.contains("/before") && !names.contains("/after"), "{names}");
}
