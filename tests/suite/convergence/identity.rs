//! What a refusal of a wrong inventory says, and that its way out works.

use provision::core::error::Kind;
use provision::fake::{FakeCluster, Read, Spoil, SpoiledRead};
use provision::host::Query;
use provision::inventory::Inventory;

use crate::support::operator::{Command, leave, run};
use crate::support::running_cluster::give_another_ca;
use crate::support::world::{INVENTORY, apply_once, assert_sound, bundle, inventory, read, snapshot, undisturbed};

async fn cluster() -> FakeCluster {
    undisturbed(&inventory(), &bundle(&inventory())).await
}

fn reset(name: &str) -> Command {
    Command::Reset(Some(vec![name.into()]))
}

/// Checks that the command is refused with all these words, and changes nothing.
pub async fn assert_refused(fake: &FakeCluster, inv: &Inventory, command: &Command, words: &[&str]) {
    let before = snapshot(fake);
    let error = run(fake, inv, command).await.err().unwrap_or_else(|| panic!("not refused: {words:?}"));
    let report = error.report();
    assert!(error.kind() == Kind::Refused && words.iter().all(|word| report.contains(word)), "{words:?}: {report}");
    assert!(snapshot(fake) == before, "a host was changed before: {report}");
}

#[tokio::test(start_paused = true)]
async fn swapped_addresses_are_refused_with_both_views() {
    let inv = read(&INVENTORY.replace(".10.12", ".10.x").replace(".10.13", ".10.12").replace(".10.x", ".10.13"));
    let views = "the inventory has cp3 at 192.168.10.12, and the cluster has this machine as cp2";
    assert_refused(&cluster().await, &inv, &reset("cp3"), &[views]).await;
}

#[tokio::test(start_paused = true)]
async fn voter_is_not_reset_when_the_quorum_would_be_lost_or_is_unknown() {
    let (fake, inv) = (cluster().await, inventory());
    fake.world().reads.spoiled = Some(SpoiledRead { read: Read::Query(Query::Etcd), host: None, how: Spoil::Fail });
    assert_refused(&fake, &inv, &reset("cp1"), &["--force-data-loss"]).await;
    fake.world().reads.spoiled = None;

    fake.world().die("cp3");
    fake.world().machines.get_mut("cp3").unwrap().dead = true;
    assert_refused(&fake, &inv, &reset("cp1"), &["without cp1 etcd would lose its quorum"]).await;

    fake.world().machines.get_mut("cp2").unwrap().dead = true;
    assert_refused(&fake, &inv, &reset("cp1"), &["provision etcd recover"]).await;
}

#[tokio::test(start_paused = true)]
async fn host_of_a_cluster_with_the_same_name_is_not_reset() {
    let fake = cluster().await;
    give_another_ca(&fake, &["w2"]);
    assert_refused(&fake, &inventory(), &Command::Reset(None), &["w2", "--allow-other-ca"]).await;
}

#[tokio::test(start_paused = true)]
async fn node_that_the_inventory_lacks_keeps_its_routes_until_it_is_removed() {
    let (fake, mut inv) = (cluster().await, inventory());
    inv.hosts.retain(|host| host.name != "w2");
    let parts = bundle(&inv);
    assert_refused(&fake, &inv, &Command::Apply(parts.clone()), &["w2 at 192.168.10.22", "provision node remove w2"])
        .await;

    leave(&fake, &inv, &parts, &["w2"], None).await.unwrap();
    apply_once(&fake, &inv, &parts).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn worker_with_a_new_address_is_followed_and_a_control_plane_joins_again() {
    let fake = cluster().await;
    let text = INVENTORY.replace(".10.22", ".10.52");
    let (inv, parts) = (read(&text), bundle(&inventory()));
    fake.world().machines.get_mut("w2").unwrap().address = "192.168.10.52".into();
    apply_once(&fake, &inv, &parts).await.unwrap();

    let inv = read(&text.replace(".10.13", ".10.53"));
    fake.world().machines.get_mut("cp3").unwrap().address = "192.168.10.53".into();
    fake.world().former_addresses.insert("cp3".into(), "192.168.10.13".into());
    let words = ["192.168.10.13", "192.168.10.53", "provision reset --host cp3"];
    assert_refused(&fake, &inv, &Command::Apply(parts.clone()), &words).await;

    run(&fake, &inv, &reset("cp3")).await.unwrap();
    fake.world().former_addresses.clear();
    apply_once(&fake, &inv, &parts).await.unwrap();
    assert_sound(&fake, "moved");
    assert!(fake.world().etcd_up("cp3"));
}

#[tokio::test(start_paused = true)]
async fn cause_that_all_hosts_have_is_printed_once() {
    let (fake, mut inv) = (cluster().await, inventory());
    inv.cluster.name = "other".into();
    let report = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err().report();
    assert_eq!(
        ["it belongs to cluster", "if nothing on it is needed"].map(|words| report.matches(words).count()),
        [1, 1],
        "{report}"
    );

    fake.world().machines.values_mut().for_each(|machine| machine.dead = true);
    let report = apply_once(&fake, &inv, &bundle(&inv)).await.unwrap_err().report();
    assert_eq!(report.matches("no route to host").count(), 1, "{report}");
}

#[tokio::test(start_paused = true)]
async fn node_that_the_inventory_lacks_keeps_its_routes_while_it_reboots() {
    let (fake, mut inv) = (cluster().await, inventory());
    inv.hosts.retain(|host| host.name != "w2");
    fake.world().die("w2");

    let words = ["w2 at 192.168.10.22", "the routes to its pods", "provision node remove w2"];
    assert_refused(&fake, &inv, &Command::Apply(bundle(&inv)), &words).await;
}
