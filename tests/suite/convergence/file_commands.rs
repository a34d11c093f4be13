//! A file of the site with a command reaches one running host after the other.

use provision::fake::FakeCluster;
use provision::inventory::Inventory;
use provision::ops::Reset;

use super::external;
use crate::support::operator::operate;
use crate::support::world::{INVENTORY, apply_once, bundle, plan_ids, read, undisturbed};

fn with(more: &str) -> Inventory {
    read(&format!("{INVENTORY}[upgrade]\nsoak_s = 0\ngate_timeout_s = 1\n{more}"))
}

fn file(run: &str) -> String {
    format!("[[files]]\npath = \"/etc/site.nft\"\ncontent = \"x\"\nrun = \"{run}\"\n")
}

async fn running() -> (FakeCluster, Inventory) {
    let inv = with("");
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    (fake, inv)
}

#[tokio::test(start_paused = true)]
async fn file_whose_command_fails_reaches_no_further_node_and_is_removed_in_turns() {
    let (fake, plain) = running().await;
    let error = apply_once(&fake, &with(&file("false")), &bundle(&plain)).await.unwrap_err();
    assert!(error.host() == Some("cp1") && !error.report().contains("more failed"), "{}", error.report());
    let ids = plan_ids(&fake, &with(&file("true")), &bundle(&plain)).await.unwrap();
    assert!(ids.iter().all(|id| id.starts_with("settings-")), "{ids:?}");
    apply_once(&fake, &with(&file("true")), &bundle(&plain)).await.unwrap();
    assert_eq!(plan_ids(&fake, &plain, &bundle(&plain)).await.unwrap(), ids);
}

#[tokio::test(start_paused = true)]
async fn file_with_a_command_reaches_a_host_of_etcd_only_while_all_members_are_healthy() {
    let (fake, mut inv, parts) = external::on_own_hosts().await;
    inv.files = with(&format!("{}roles = [\"etcd\"]\n", file("true"))).files;
    let turn = |host: &str| [format!("etcd/{host}/site%etc%site.nft"), format!("etcd/{host}/health-after")];
    let turns = ["e1", "e2", "e3"].into_iter().flat_map(turn);
    let expected: Vec<String> = ["etcd/e1/health".to_owned()].into_iter().chain(turns).collect();
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), expected);
    apply_once(&fake, &inv, &parts).await.unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn reset_names_a_way_past_the_command_of_a_file_that_never_ends() {
    let (fake, plain) = running().await;
    let inv = with(&file("true"));
    apply_once(&fake, &inv, &bundle(&plain)).await.unwrap();
    fake.world().may_go.insert("w1".into());
    fake.world().endless = Some("remove-placed-file");
    let reset = async || operate(&fake, &inv, Reset::new(&inv, Some(&["w1".into()])).unwrap()).await;

    let report = reset().await.unwrap_err().report();

    let record = "/var/lib/provision/site/%etc%site.nft";
    assert!(report.contains(&format!("delete {record} on the host")) && !report.contains("writable"), "{report}");
    fake.world().machines.get_mut("w1").unwrap().files.remove(record).unwrap();
    reset().await.unwrap_or_else(|e| panic!("{}", e.report()));
}
