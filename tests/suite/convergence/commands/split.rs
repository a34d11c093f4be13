//! The members that a recovery has replaced start again, and form a second cluster with the old data.

use provision::inventory::UnencryptedBackup;
use provision::ops::Reset;
use provision::ops::etcd::back_up;

use super::{Case, names};
use crate::convergence::identity::assert_refused;
use crate::convergence::recovery::{STACKED, status};
use crate::support::operator::{Command, Operator, operate, run};
use crate::support::world::{apply_once, bundle, snapshot};

const SIDES: &str = "the recovered one on cp2, and the former one on cp1, cp3";
const WAY_OUT: &str = "`provision reset --host cp1 --host cp3`";

async fn returned() -> Case {
    let case = Case::new("recovery").await;
    run(&case.fake, &case.inv, &case.command).await.unwrap();

    for name in ["cp1", "cp3"] {
        let mut world = case.fake.world();
        world.machines.get_mut(name).unwrap().dead = false;
        world.dead.remove(name);
        world.former_etcd.insert(name.into(), names(&["cp1", "cp2", "cp3"]));
    }
    case
}

#[tokio::test(start_paused = true)]
async fn every_command_is_refused_and_names_the_recovered_side() {
    let case = returned().await;
    // These three end before they contact a host, or are the way out.
    let skipped = ["certs csr", "certs rotate-encryption-key", "reset --host cp1"];

    for (words, command) in case.every_command().await.iter().filter(|(words, _)| !skipped.contains(words)) {
        println!("-- {words}");
        assert_refused(&case.fake, &case.inv, command, &[SIDES, WAY_OUT]).await;
    }
    assert_refused(&case.fake, &case.inv, &Command::Reset(None), &[SIDES]).await;

    let status = status(&case.fake, &case.inv).await;
    let outage = status.outage.unwrap();
    assert!(!status.healthy && outage.cause.contains(SIDES) && outage.next.contains(WAY_OUT), "{outage:?}");
    assert_eq!(status.api_host, None, "the first control plane has the old data");
}

#[tokio::test(start_paused = true)]
async fn backup_is_of_the_recovered_side_and_the_others_join_after_their_reset() {
    let mut case = returned().await;
    case.inv.backup.allow_unencrypted = Some(UnencryptedBackup::Accepted);
    let (operator, dir) = (Operator::default(), case.dir.path().join("backups"));
    let written = back_up((&operator.env(&case.fake), &case.inv), &dir, None, async { Ok(None) }, false).await;
    assert_eq!(written.unwrap().unwrap().manifest.node, "cp2");
    assert!(operator.text().contains(SIDES), "{}", operator.text());

    for name in ["cp1", "cp3"] {
        run(&case.fake, &case.inv, &Command::Reset(Some(names(&[name])))).await.unwrap();
        case.fake.world().former_etcd.remove(name);
    }
    apply_once(&case.fake, &case.inv, &bundle(&case.inv)).await.unwrap();

    let world = case.fake.world();
    assert_eq!(world.etcd.keys().collect::<Vec<_>>(), ["cp1", "cp2", "cp3"]);
    assert_eq!(world.machines["cp2"].text(STACKED), "cp2\nthe newest objects");
}

/// A member that has lost its disk may form a cluster of its own, which the others list like a recovered one.
#[tokio::test(start_paused = true)]
async fn side_without_the_record_of_a_recovery_is_not_taken_for_the_recovered_one() {
    let case = returned().await;
    case.fake.world().machines.get_mut("cp2").unwrap().remove_below("/var/lib/provision/etcd-rebuilt");
    let words = ["one on cp1, cp3, and one on cp2", "--force-data-loss"];
    assert_refused(&case.fake, &case.inv, &Command::Reset(Some(names(&["cp1", "cp3"]))), &words).await;

    let (before, mut reset) = (snapshot(&case.fake), Reset::new(&case.inv, Some(&names(&["cp1", "cp3"]))).unwrap());
    reset.force_data_loss = true;
    operate(&case.fake, &case.inv, reset).await.unwrap();
    assert!(snapshot(&case.fake) != before && case.fake.world().etcd_up("cp2"));
}
