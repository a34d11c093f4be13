//! The site's own settings are planned, rolled out in turns, repaired, and removed with their keys.

use provision::bundle::{ArtifactKind, BundleManifest};
use provision::core::error::Kind;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;

use super::upgrade;
use crate::support::operator::{Command, last_shown, run};
use crate::support::sweep::{USUAL, second_apply_converges};
use crate::support::world::{
    INVENTORY, apply_once, artifact, assert_sound, bundle, fresh, plan_ids, read, snapshot, undisturbed,
};

const GATES: &str =
    "[upgrade]\nsoak_s = 0\ngate_timeout_s = 1\n[[upgrade.gates]]\nname = \"site\"\ncommand = \"true\"\n";
const SITE: &str = r#"
[[hosts]]
name = "w1"
pool = "gpu"
[pools.gpu]
time_servers = ["ntp.example"]
ca_files = ["ca.pem"]
kubelet.config = { maxPods = 40 }
[certificates]
renew_schedule = "monthly"
[[kubeadm.patches]]
target = "kube-scheduler"
patch = { metadata.annotations.site = "north" }
[runtime.registries."harbor.example:8443"]
ca_file = "ca.pem"
[[files]]
path = "/etc/resolv.conf.site"
content = "new\n"
restart = "nscd.service"
[[files]]
path = "/etc/site/token"
content = "planted-secret"
mode = "0600"
[[files]]
path = "/usr/local/bin/tool"
url = "https://example.com/tool"
mode = "0755"
roles = ["worker"]
"#;

fn with(more: &str) -> (Inventory, BundleManifest) {
    let mut inv = read(&format!("{INVENTORY}{GATES}{more}"));
    inv.site_texts.insert("ca.pem".into(), include_str!("../../../src/fake/ca.pem").to_owned().into());
    let mut parts = bundle(&inv);
    let files = inv.files.iter().filter_map(|file| file.artifact());
    parts.artifacts.extend(files.map(|name| artifact(ArtifactKind::File, &name, "0", &[])));
    (inv, parts)
}

fn hooks(times: &[&str]) -> String {
    times
        .iter()
        .map(|when| format!("[[hooks]]\nname = \"{when}\"\nwhen = \"{when}\"\ncommand = \"echo {when}\"\n"))
        .collect()
}

async fn running() -> FakeCluster {
    let (inv, parts) = with("");
    let fake = undisturbed(&inv, &parts).await;
    for machine in fake.world().machines.values_mut() {
        machine.write("/etc/resolv.conf.site", b"old\n", 0o644, 1);
        machine.write("/etc/systemd/system/systemd-timesyncd.service", b"", 0o644, 1);
    }
    fake
}

/// The words with which the lines of the log about a host begin, as far as they are among these.
fn order(fake: &FakeCluster, host: &str, words: &[&'static str]) -> Vec<&'static str> {
    let log = fake.world().log.clone();
    let about = log.iter().filter(|line| line.split([' ', ':']).any(|word| word == host));
    about
        .filter_map(|line| words.iter().copied().find(|word| line.split_once(": ").unwrap().1.starts_with(word)))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn site_settings_are_placed_repaired_and_removed() {
    let (fake, (inv, parts)) = (running().await, with(SITE));
    let before = snapshot(&fake);
    let result = apply_once(&fake, &inv, &parts).await;
    let shown = last_shown(&result);
    assert!(result.is_ok() && shown.contains("-old\n      +new") && !shown.contains("planted-secret"), "{shown}");
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
    let text = |host: &str, path: &str| fake.world().machines[host].text(path);
    let time = "/etc/systemd/timesyncd.conf.d/90-provision.conf";
    assert!(text("w1", time).contains("NTP=ntp.example") && text("w2", time).is_empty());
    assert!(text("w1", "/var/lib/kubelet/kubeadm-flags.env").contains("--config-dir=/etc/provision/kubelet/"));
    assert!(text("w2", "/etc/containerd/certs.d/harbor.example:8443/hosts.toml").contains("provision-ca.pem"));
    assert!(
        text("cp3", "/etc/systemd/system/provision-renew-certificates.service")
            .contains(" 1200 kube-controller-manager")
    );
    fake.world().machines.get_mut("w2").unwrap().write("/etc/site/token", b"other", 0o600, 1);
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), ["packages/w2/site%etc%site%token"]);
    let (plain, parts) = with("");
    apply_once(&fake, &plain, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(snapshot(&fake), before);
    assert_sound(&fake, "site");
}

#[tokio::test(start_paused = true)]
async fn site_settings_are_completed_after_any_fault() {
    let (start, (inv, parts)) = (running().await, with(SITE));
    second_apply_converges(&start, &inv, &parts, &USUAL, |_, _| {}).await;
}

#[tokio::test(start_paused = true)]
async fn file_that_restarts_a_unit_stops_at_a_closed_gate() {
    let (fake, (inv, parts)) = (
        running().await,
        with("[[files]]\npath = \"/etc/x\"\ncontent = \"\"\nrestart = \"x.service\"\nroles = [\"worker\"]\n"),
    );
    fake.world().gate_closed = true;
    let error = apply_once(&fake, &inv, &parts).await.unwrap_err();
    assert!(error.report().contains("gate site did not pass"), "{}", error.report());
    assert_eq!(["w1", "w2"].map(|host| fake.world().machines[host].has("/etc/x")), [true, false]);
}

#[tokio::test(start_paused = true)]
async fn file_at_a_path_of_provision_or_without_its_source_is_refused() {
    let fake = running().await;
    for (file, said) in [
        ("path = \"/opt/cni/bin/bridge\"\ncontent = \"\"", "would replace"),
        ("path = \"/etc/x\"\nsource = \"x\"", "need the file x"),
    ] {
        let ((inv, parts), before) = (with(&format!("[[files]]\n{file}\n")), snapshot(&fake));
        let error = apply_once(&fake, &inv, &parts).await.unwrap_err();
        assert!(error.kind() == Kind::Invalid && error.report().contains(said), "{}", error.report());
        assert_eq!(snapshot(&fake), before);
    }
}

#[tokio::test(start_paused = true)]
async fn hooks_surround_join_upgrade_and_reboot_and_a_failed_one_runs_again() {
    let times = ["before-join", "after-join", "before-upgrade", "after-upgrade", "before-reboot", "after-reboot"];
    let (mut inv, parts) = with(&hooks(&times));
    let fake = fresh(&inv, &parts);
    inv.hooks[1].command = "false".into();
    apply_once(&fake, &inv, &parts).await.unwrap_err();
    let (inv, _) = with(&hooks(&times));
    apply_once(&fake, &inv, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(order(&fake, "cp1", &["hook echo after-join"]).len(), 1);
    let mut next = inv.clone();
    next.cluster.version = "1.36.3".into();
    upgrade::has_bundle(&fake, &next, &bundle(&next));
    apply_once(&fake, &next, &bundle(&next)).await.unwrap_or_else(|e| panic!("{}", e.report()));
    run(&fake, &next, &Command::Reboot("worker")).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let (before, after) = ("hook echo before", "hook echo after");
    let words = order(&fake, "w1", &[before, after, "kubeadm join", "cordon", "uncordon", "reboot"]);
    let expected = [
        before,
        "kubeadm join",
        after,
        "cordon",
        before,
        after,
        "uncordon",
        "cordon",
        before,
        "reboot",
        after,
        "uncordon",
    ];
    assert_eq!(words, expected);
    assert_eq!(plan_ids(&fake, &next, &bundle(&next)).await.unwrap(), [""; 0]);
    assert_sound(&fake, "hooks");
}

#[tokio::test(start_paused = true)]
async fn interrupted_reboot_continues_and_reboots_no_host_twice() {
    let (fake, (inv, parts)) = (running().await, with(""));
    fake.world().gate_closed = true;
    run(&fake, &inv, &Command::Reboot("worker,control-plane")).await.unwrap_err();
    fake.world().gate_closed = false;
    run(&fake, &inv, &Command::Reboot("worker,control-plane")).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let rebooted: Vec<String> =
        fake.world().log.iter().filter_map(|l| l.strip_suffix(": reboot")).map(str::to_owned).collect();
    assert_eq!(rebooted, ["cp1", "cp2", "cp3", "w1", "w2"]);
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
    assert_sound(&fake, "reboot");
}

#[tokio::test(start_paused = true)]
async fn control_planes_renew_with_a_third_of_the_life_left_unless_the_inventory_forbids_it() {
    let service = async |more: &str| {
        let (inv, parts) = with(more);
        let fake = undisturbed(&inv, &parts).await;
        ["cp3", "w1"]
            .map(|host| fake.world().machines[host].text("/etc/systemd/system/provision-renew-certificates.service"))
    };

    for (more, days) in [("", 121), ("[certificates]\nvalidity_days = 90", 30)] {
        let [of_plane, of_worker] = service(more).await;
        assert!(of_plane.contains(&format!("RENEW_BELOW_DAYS={days}\n")) && of_worker.is_empty(), "{of_plane}");
    }
    assert_eq!(service("[certificates]\nrenew_schedule = 'never'").await, ["", ""]);
}
