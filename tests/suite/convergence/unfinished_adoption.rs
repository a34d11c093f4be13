//! An adoption that has stopped in the takeover of etcd.

use provision::bundle::BundleManifest;
use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::status::text;

use super::adoption::reviewed;
use super::commands::write_backup;
use super::drift::status;
use super::identity::assert_refused;
use super::kubespray::sprayed;
use crate::support::operator::{Command, run};
use crate::support::world::{apply_once, connect, converge, execute, plan};

/// cp1 has the unit of provision, and the takeover of cp2 is the next step.
pub async fn interrupted() -> (FakeCluster, Inventory, BundleManifest) {
    let (fake, parts, text) = sprayed().await;
    let inv = reviewed(&fake, &text).await;
    let hosts = connect(&fake, &inv).await.unwrap();
    let mut steps = plan(&inv, &parts, &hosts).await.unwrap();
    steps.truncate(steps.iter().position(|step| step.id.as_str() == "etcd/cp2/take-over").unwrap());
    execute(&inv, hosts, steps).await.unwrap();
    (fake, inv, parts)
}

#[tokio::test(start_paused = true)]
async fn takeover_continues_without_the_api() {
    let (fake, inv, parts) = interrupted().await;
    // cp2 lost its power between its two units, and the member on cp3 is down.
    fake.world().machines.get_mut("cp2").unwrap().units.remove("etcd.service");
    fake.world().machines.get_mut("cp3").unwrap().units.get_mut("etcd.service").unwrap().active = false;
    assert!(!fake.world().cluster_up());

    let report = apply_once(&fake, &inv, &parts).await.unwrap_err().report();
    assert!(fake.world().cluster_up() && report.contains("run `provision apply` again"), "{report}");

    fake.world().machines.get_mut("cp3").unwrap().start("etcd.service", 1);
    converge(&fake, &inv, &parts, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn backup_is_restored_during_a_takeover() {
    let (fake, inv, parts) = interrupted().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup.tar");
    write_backup(&file, &inv).await;

    run(&fake, &inv, &Command::Restore(file, true, parts.clone()))
        .await
        .unwrap_or_else(|error| panic!("{}", error.report()));
    converge(&fake, &inv, &parts, 1).await.unwrap();
    for name in ["cp1", "cp2", "cp3"] {
        let machine = &fake.world().machines[name];
        assert!(machine.runs("provision-etcd.service") && !machine.runs("etcd.service"), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn other_commands_are_refused_during_a_takeover() {
    let (fake, inv, parts) = interrupted().await;
    let cp3 = vec!["cp3".to_owned()];
    for command in
        [Command::Leave(cp3.clone(), None, parts), Command::Reset(Some(cp3)), Command::Reboot("cp2"), super::care::STOP]
    {
        assert_refused(&fake, &inv, &command, &["the takeover of etcd has not ended", "provision apply"]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn status_names_the_adoption_and_no_fault_of_the_members_that_wait() {
    let (fake, inv, _) = interrupted().await;
    let printed = text(&status(&fake, &inv).await, true);
    assert!(printed.contains("the adoption has not ended") && !printed.contains("does not run"), "{printed}");
}
