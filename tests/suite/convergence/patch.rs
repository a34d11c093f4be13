//! Updates of packages with reboots, on machines in memory.

use provision::bundle::{ArtifactKind, BundleManifest};
use provision::core::error::Kind;
use provision::core::node_paths::PACKAGE_UPDATE;
use provision::fake::{FakeCluster, Fault};
use provision::inventory::{Inventory, PackageReboot};
use provision::ops::Request;

use super::upgrade::{assert_at, has_bundle, with_two_workers};
use crate::support::operator::{Command, Operator};
use crate::support::sweep::{Faulted, KILLS, Sweep, apply};
use crate::support::world::{apply_once, artifact, assert_sound, bundle, converge, plan_ids, undisturbed};

const NODES: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

/// The bundle with a newer version of this package.
pub fn newer(inv: &Inventory, name: &str) -> BundleManifest {
    let mut all = bundle(inv);
    let package = all.artifacts.iter_mut().find(|a| a.name == format!("deb/{name}")).unwrap();
    *package = artifact(ArtifactKind::Package, &format!("deb/{name}-newer"), "9", &[]);
    package.name = format!("deb/{name}");
    all
}

/// Makes the update of an earlier run continue on the host.
pub fn update_runs(fake: &FakeCluster, host: &str) {
    let mut world = fake.world();
    let machine = world.machines.get_mut(host).unwrap();
    machine.write("/etc/systemd/system/provision-packages.service", b"", 0o644, 1);
    machine.start("provision-packages.service", 1);
}

async fn running() -> (FakeCluster, Inventory) {
    let inv = with_two_workers("1.36.2");
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    fake.world().pods.extend([("web-1", "w1"), ("web-2", "w2")].map(|(pod, on)| (pod.into(), on.into())));
    fake.world().log.clear();
    (fake, inv)
}

/// The drains, updates and reboots in their order, like `w1 drain`.
fn changes(fake: &FakeCluster) -> Vec<String> {
    let of = |line: &String| {
        let (host, rest) = line.split_once(": ")?;
        let words: Vec<&str> = rest.split(' ').collect();
        match words[0] {
            "packages-deb" => Some(format!("{host} packages")),
            "reboot" => Some(format!("{host} reboot")),
            _ => words.windows(2).find(|pair| pair[0] == "drain").map(|pair| format!("{} drain", pair[1])),
        }
    };
    // A drain may need several commands.
    let mut changes: Vec<String> = fake.world().log.iter().filter_map(of).collect();
    changes.dedup_by(|next, last| next == last && next.ends_with(" drain"));
    changes
}

fn count(fake: &FakeCluster, change: &str) -> usize {
    changes(fake).iter().filter(|own| *own == change).count()
}

#[tokio::test(start_paused = true)]
async fn nodes_are_updated_in_turn_and_reboot_as_the_inventory_says() {
    for (package, reboot, reboots) in [
        ("libwrap0", PackageReboot::Needed, true),
        ("socat", PackageReboot::Needed, false),
        ("socat", PackageReboot::Always, true),
        ("libwrap0", PackageReboot::Never, false),
    ] {
        let (fake, mut inv) = running().await;
        inv.packages.reboot = reboot;
        let new = newer(&inv, package);
        apply_once(&fake, &inv, &new).await.unwrap_or_else(|e| panic!("{}", e.report()));
        // Only workers have pods.
        let turn = |node: &'static str| {
            let all = [("drain", node.starts_with('w')), ("packages", true), ("reboot", reboots)];
            all.into_iter().filter(|(_, happens)| *happens).map(move |(what, _)| format!("{node} {what}"))
        };
        assert_eq!(changes(&fake), NODES.into_iter().flat_map(turn).collect::<Vec<_>>(), "{package} {reboot:?}");
        assert_eq!(plan_ids(&fake, &inv, &new).await.unwrap(), [""; 0]);
        assert_sound(&fake, package);
    }
}

#[tokio::test(start_paused = true)]
async fn upgrade_with_an_update_drains_each_node_once() {
    let (fake, _) = running().await;
    let inv = with_two_workers("1.36.3");
    let new = newer(&inv, "libwrap0");
    has_bundle(&fake, &inv, &new);
    apply_once(&fake, &inv, &new).await.unwrap_or_else(|e| panic!("{}", e.report()));
    for node in NODES {
        let cordons = fake.world().log.iter().filter(|line| line.contains(&format!(": cordon {node} "))).count();
        assert_eq!((cordons, count(&fake, &format!("{node} reboot"))), (1, 1), "{node}");
    }
    assert_at(&fake, "v1.36.3", "update");
}

#[tokio::test(start_paused = true)]
async fn missing_package_is_installed_at_once_and_updates_wait_for_the_drain() {
    let (fake, inv) = running().await;
    fake.world().machines.get_mut("w2").unwrap().packages.remove("socat");
    fake.world().stuck.insert("web-2".into());
    apply_once(&fake, &inv, &newer(&inv, "libwrap0")).await.unwrap_err();
    let has = fake.world().machines["w2"].packages.clone();
    assert_eq!((has["socat"].as_str(), has["libwrap0"].as_str()), ("1.7-1", "7-2"));
}

#[tokio::test(start_paused = true)]
async fn package_that_an_interrupted_update_is_unpacking_is_installed_only_by_the_update() {
    let (fake, inv) = running().await;
    fake.world().machines.get_mut("w1").unwrap().packages.remove("socat");
    fake.world().machines.get_mut("w1").unwrap().write(PACKAGE_UPDATE, b"socat\n", 0o644, 1);
    let ids = plan_ids(&fake, &inv, &bundle(&inv)).await.unwrap();
    let has = |id: &str| ids.iter().any(|own| own == id);
    assert!(has("upgrade-worker/w1/packages") && !has("packages/w1/install"), "{ids:?}");
    converge(&fake, &inv, &bundle(&inv), 1).await.unwrap();
    assert_eq!(fake.world().machines["w1"].packages["socat"], "1.7-1");
}

#[tokio::test(start_paused = true)]
async fn failed_gate_stops_the_update_and_the_next_run_reboots_no_host_twice() {
    let (fake, mut inv) = running().await;
    inv.upgrade.gates = super::upgrade::at("1.36.2").upgrade.gates;
    let new = newer(&inv, "libwrap0");
    fake.world().gate_closed = true;
    let said = apply_once(&fake, &inv, &new).await.unwrap_err().report();
    assert!(said.contains("w1 has no previous programs to restore") && said.contains("it is cordoned"), "{said}");
    assert_eq!(count(&fake, "w2 packages"), 0);
    fake.world().gate_closed = false;
    converge(&fake, &inv, &new, 1).await.unwrap();
    assert_eq!(NODES.map(|node| count(&fake, &format!("{node} reboot"))), [1; 5]);
    assert!(fake.world().nodes.values().all(|node| !node.unschedulable));
}

#[tokio::test(start_paused = true)]
async fn host_that_does_not_come_back_stops_the_run_and_is_named() {
    let (fake, inv) = running().await;
    fake.world().stay_off.insert("w1".into());
    let operator = Operator { skip_unreachable: true, ..Operator::default() };
    let error = operator.run(&fake, &inv, &Command::Apply(newer(&inv, "libwrap0"))).await.unwrap_err();
    assert!(error.host() == Some("w1") && error.report().contains("is not back 1200 s"), "{}", error.report());
    assert_eq!(changes(&fake).last().unwrap(), "w1 reboot");
}

#[tokio::test(start_paused = true)]
async fn host_that_lists_no_packages_gets_none() {
    let (fake, inv) = running().await;
    fake.world().machines.get_mut("w1").unwrap().packages.insert("dpkg".into(), String::new());
    let error = apply_once(&fake, &inv, &newer(&inv, "libwrap0")).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("installed packages"), "{}", error.report());
    assert_eq!(changes(&fake), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn killed_update_continues_under_its_saved_plan_with_one_reboot_of_each_host() {
    let (start, inv) = running().await;
    let (command, dir) = (Command::Apply(newer(&inv, "libwrap0")), tempfile::tempdir().unwrap());
    let file = Some(dir.path().join("plan.json"));
    let save = Request { save: file.clone(), ..Request::default() };
    Operator::default().request(&start, &inv, &command, &save).await.unwrap();
    let saved = Request { saved: file, ..Request::default() };
    let run = async |fake: &FakeCluster| Operator::default().request(fake, &inv, &command, &saved).await.map(drop);
    let mut sweep = Sweep::new("package update", &start, &KILLS, &run).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        fake.world().seconds += 400;
        if let Some(error) = run(&fake).await.err().filter(|e| !e.report().contains("used up")) {
            panic!("{what}: {}", error.report());
        }
        assert_eq!(NODES.map(|node| count(&fake, &format!("{node} reboot"))), [1; 5], "{what}");
        assert_eq!(plan_ids(&fake, &inv, &newer(&inv, "libwrap0")).await.unwrap(), [""; 0], "{what}");
        assert_sound(&fake, &what);
    }
}

#[tokio::test(start_paused = true)]
async fn update_converges_after_a_lost_reply_or_a_power_loss() {
    let (start, inv) = running().await;
    let new = newer(&inv, "libwrap0");
    let mut sweep =
        Sweep::new("package update", &start, &[Fault::DropAfterEffect, Fault::Reboot], apply(&inv, &new)).await;
    while let Some(Faulted { fake, what, .. }) = sweep.next_fault().await {
        converge(&fake, &inv, &new, 2).await.unwrap_or_else(|e| panic!("{what}: {e}"));
        assert!(fake.world().machines.values().all(|m| m.packages["libwrap0"] == "9"), "{what}");
        assert_sound(&fake, &what);
    }
}

#[tokio::test(start_paused = true)]
async fn package_whose_version_would_add_a_line_to_the_list_of_a_node_is_refused() {
    let (fake, inv) = running().await;
    let mut new = newer(&inv, "socat");
    new.artifacts.iter_mut().filter(|a| a.name == "deb/socat").for_each(|a| a.version = "9\n../x 0 x 1".into());
    let error = apply_once(&fake, &inv, &new).await.unwrap_err();
    assert!(error.kind() == Kind::Invalid && error.report().contains("white space"), "{}", error.report());
    assert_eq!(changes(&fake), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn held_package_is_named_and_stays_while_the_other_hosts_get_the_update() {
    let (fake, inv) = running().await;
    fake.world().machines.get_mut("w1").unwrap().held_packages.insert("socat".into());
    let dry_run = Request { dry_run: true, ..Request::default() };
    let command = Command::Apply(newer(&inv, "socat"));
    let plan = Operator::default().request(&fake, &inv, &command, &dry_run).await.unwrap().unwrap();
    assert!(plan.warnings.iter().any(|w| w.starts_with("w1: packages: the host holds socat")), "{:?}", plan.warnings);
    Operator::default().run(&fake, &inv, &command).await.unwrap_or_else(|e| panic!("{}", e.report()));
    let versions = NODES.map(|node| fake.world().machines[node].packages["socat"].clone());
    assert_eq!(versions, ["9", "9", "9", "1.7-1", "9"]);
    assert_eq!(count(&fake, "w1 drain"), 0);
}

#[tokio::test(start_paused = true)]
async fn update_that_the_last_host_would_refuse_is_refused_before_the_first_drain() {
    let (fake, inv) = running().await;
    fake.world().machines.get_mut("w2").unwrap().unwanted_packages.insert("socat".into());
    let error = Operator::default().run(&fake, &inv, &Command::Apply(newer(&inv, "socat"))).await.unwrap_err();
    let report = error.report();
    assert!(error.kind() == Kind::Refused && report.contains("w2: packages: apt-get would refuse"), "{report}");
    assert_eq!(changes(&fake), [""; 0]);
}
