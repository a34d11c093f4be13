//! `node reboot` keeps the quorum of etcd, and respects what earlier runs have left.

use provision::core::error::Kind;
use provision::core::node_paths::PACKAGE_UPDATE;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::plan::Stopping;

use super::external::with_units_on_control_planes;
use super::patch::update_runs;
use crate::support::operator::{Command, Operator, last_shown, run};
use crate::support::world::{bundle, connect, execute, inventory, machines, undisturbed};

fn rebooted(fake: &FakeCluster) -> Vec<String> {
    fake.world().log.iter().filter_map(|line| line.strip_suffix(": reboot")).map(str::to_owned).collect()
}

fn stop_member(fake: &FakeCluster, host: &str) {
    fake.world().machines.get_mut(host).unwrap().units.get_mut("provision-etcd.service").unwrap().active = false;
}

async fn running() -> (FakeCluster, Inventory) {
    let mut inv = inventory();
    (inv.upgrade.soak_s, inv.upgrade.gate_timeout_s) = (0, 1);
    (undisturbed(&inv, &bundle(&inv)).await, inv)
}

async fn etcd_as_units() -> (FakeCluster, Inventory) {
    let (fake, mut inv, _) = with_units_on_control_planes().await;
    inv.upgrade.soak_s = 0;
    (fake, inv)
}

#[tokio::test(start_paused = true)]
async fn reboot_is_refused_while_another_member_of_etcd_is_down() {
    let (fake, inv) = etcd_as_units().await;
    stop_member(&fake, "cp3");
    let before = machines(&fake);
    let error = run(&fake, &inv, &Command::Reboot("cp1")).await.unwrap_err();
    assert!(error.kind() == Kind::Refused && error.report().contains("cp3 is not healthy"), "{}", error.report());
    assert!(machines(&fake) == before);
    // The reboot of its own host may repair a member.
    run(&fake, &inv, &Command::Reboot("cp3")).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(rebooted(&fake), ["cp3"]);
}

#[tokio::test(start_paused = true)]
async fn host_does_not_reboot_when_another_member_of_etcd_stops_after_the_plan() {
    let (fake, inv) = etcd_as_units().await;
    let dry_run = Request { dry_run: true, ..Request::default() };
    let plan = Operator::default().request(&fake, &inv, &Command::Reboot("cp1"), &dry_run).await.unwrap().unwrap();
    stop_member(&fake, "cp3");
    let error = execute(&inv, connect(&fake, &inv).await.unwrap(), plan.steps).await.unwrap_err();
    assert_eq!(rebooted(&fake), [""; 0]);
    assert!(error.report().contains("192.168.10.33:2379 is not healthy"), "{}", error.report());
}

#[tokio::test(start_paused = true)]
async fn reboot_and_power_off_are_refused_during_an_update_of_packages() {
    let power_off = Command::Stop(Stopping { snapshot: true, grace_s: 300, power_off: true });
    for is_running in [true, false] {
        let (fake, inv) = running().await;
        match is_running {
            true => update_runs(&fake, "w1"),
            false => fake.world().machines.get_mut("w1").unwrap().write(PACKAGE_UPDATE, b"linux-image\n", 0o644, 1),
        }
        for command in [&Command::Reboot("worker"), &power_off] {
            let before = machines(&fake);
            let error = run(&fake, &inv, command).await.unwrap_err();
            let is_named = error.host() == Some("w1") && error.report().contains("packages");
            assert!(error.kind() == Kind::Refused && is_named && machines(&fake) == before, "{}", error.report());
        }
        run(&fake, &inv, &Command::Reboot("w2")).await.unwrap_or_else(|e| panic!("{}", e.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn abandoned_reboot_is_continued_only_for_the_same_hosts_and_says_so() {
    let (fake, mut inv) = running().await;
    inv.upgrade.gates = super::upgrade::at("1.36.2").upgrade.gates;
    let abandon = async |hosts| {
        fake.world().gate_closed = true;
        run(&fake, &inv, &Command::Reboot(hosts)).await.unwrap_err();
        fake.world().gate_closed = false;
    };
    abandon("worker").await;
    abandon("w1").await;
    assert_eq!(rebooted(&fake), ["w1", "w1"]);
    let result = run(&fake, &inv, &Command::Reboot("w1")).await;
    let shown = last_shown(&result);
    assert!(result.is_ok() && shown.contains("an interrupted run of this command has rebooted w1"), "{shown}");
    assert_eq!(rebooted(&fake), ["w1", "w1"]);
}
