//! A unit that runs restarts only for a reason, and then in the turn of its node.

use provision::action::{Action, Unit};
use provision::fake::FakeCluster;
use provision::inventory::Inventory;

use crate::support::world::{bundle, inventory, undisturbed};

async fn running() -> (FakeCluster, Inventory) {
    let inv = inventory();
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    fake.world().log.clear();
    (fake, inv)
}

#[tokio::test(start_paused = true)]
async fn unit_that_runs_is_enabled_without_a_restart() {
    let (fake, inv) = running().await;
    let name = "iscsid.service";
    for host in ["w1", "w2"] {
        fake.world().machines.get_mut(host).unwrap().write("/etc/systemd/system/iscsid.service", b"", 0o644, 1);
    }
    fake.world().machines.get_mut("w1").unwrap().start(name, 7);
    let ctx = super::rotation::context(&fake, &inv).await;
    let start = Action::Unit(Unit { name: name.into(), enabled: true, active: Some(true), started_after: Vec::new() });
    for host in ["w1", "w2"] {
        start.spec().execute(&ctx, host, &|_| {}).await.unwrap();
        let unit = fake.world().machines[host].units[name].clone();
        assert!(unit.active && unit.enabled && (unit.started == 7) == (host == "w1"), "{host}: {unit:?}");
    }
}
