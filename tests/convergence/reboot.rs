//! `node reboot` keeps the quorum of etcd.

use provision::core::error::Kind;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::Request;

use super::external::with_units_on_control_planes;
use crate::support::operator::{Command, Operator, run};
use crate::support::world::{connect, execute, machines};

fn rebooted(fake: &FakeCluster) -> Vec<String> {
    fake.world().log.iter().filter_map(|line| line.strip_suffix(": reboot")).map(str::to_owned).collect()
}

fn stop_member(fake: &FakeCluster, host: &str) {
    fake.world().machines.get_mut(host).unwrap().units.get_mut("provision-etcd.service").unwrap().active = false;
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
