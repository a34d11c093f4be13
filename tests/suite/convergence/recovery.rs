//! etcd has lost its quorum: what `status` says, and the recovery from a member that is left.

use provision::action::{Action, Replaces};
use provision::cluster::state::control_plane::vitals::Proof;
use provision::fake::FakeCluster;
use provision::host::Answer;
use provision::inventory::Inventory;
use provision::ops::{Request, Triage};
use provision::plan::without;
use provision::status::{Status, StatusInput, questions, text};

use super::identity::assert_refused;
use super::{external, unfinished_adoption};
use crate::support::operator::{Command, Operator, run};
use crate::support::running_cluster::add_keys;
use crate::support::world::{INVENTORY, bundle, converge, inventory, plan_ids, read, undisturbed};

const STACKED: &str = "/var/lib/etcd/member";
const OF_UNIT: &str = "/var/lib/provision-etcd/member";

/// Destroys machines, and gives the newest data to the member of another one. Longer data is newer.
fn lose(fake: &FakeCluster, lost: &[&str], survivor: &str, path: &str) {
    add_keys(fake);
    let mut world = fake.world();
    for name in lost {
        world.die(name);
        world.machines.get_mut(*name).unwrap().dead = true;
        world.needed_images.remove(*name);
    }
    world.machines.get_mut(survivor).unwrap().write(path, b"the newest objects", 0o600, 1);
    world.may_go.extend(["cp1", "cp2", "cp3"].map(str::to_owned));
}

/// A cluster of whose control planes only cp2 is left.
pub async fn with_one_survivor() -> FakeCluster {
    let fake = undisturbed(&inventory(), &bundle(&inventory())).await;
    lose(&fake, &["cp1", "cp3"], "cp2", STACKED);
    fake
}

/// Recovers the cluster, and checks that the member on this host has the newest data.
async fn recover(fake: &FakeCluster, inv: &Inventory, command: &Command, host: &str, path: &str) {
    run(fake, inv, command).await.unwrap_or_else(|error| panic!("{}", error.report()));
    let world = fake.world();
    assert!(world.cluster_up() && world.etcd_up(host));
    assert_eq!(world.machines[host].text(path), format!("{host}\nthe newest objects"));
}

#[tokio::test(start_paused = true)]
async fn status_begins_with_the_lost_quorum_and_the_next_command() {
    let (fake, inv) = (with_one_survivor().await, &inventory());
    let triage = Triage::connect(&Operator::default().env(&fake), inv).await;
    let facts = &triage.gather(inv, 5).await.0;
    let answers = &triage.observe(questions(inv, facts), 5).await.unwrap();
    let status = Status::new(StatusInput {
        inv,
        facts,
        answers,
        errors: Vec::new(),
        inventory: String::new(),
        last: None,
        checked_at: String::new(),
    });

    let printed = text(&status, false);
    let lines: Vec<&str> = printed.lines().collect();
    assert!(lines[1].ends_with("etcd has 1 of 3 members: no quorum") && !status.healthy, "{printed}");
    assert!(
        lines[2].ends_with("`provision etcd recover --gone cp1,cp3`") && !printed.contains("it was a member"),
        "{printed}"
    );
}

#[tokio::test(start_paused = true)]
async fn slow_api_is_an_outage_only_when_etcd_confirms_it() {
    let inv = inventory();
    let whole = undisturbed(&inv, &bundle(&inv)).await;
    for (fake, proof) in [(whole, Proof::Nothing), (with_one_survivor().await, Proof::NoQuorum)] {
        let triage = Triage::connect(&Operator::default().env(&fake), &inv).await;
        let printed = triage.vitals["cp2"].output().unwrap().replace("api=yes", "api=no");
        assert_eq!(Proof::of([&Answer::printed(format!("late=yes\n{printed}"))]), proof, "{printed}");
    }

    for (printed, proof) in [
        ("late=yes\napi=no\ndata=yes\nrunning=yes\n", Proof::Nothing),
        ("late=yes\napi=no\ndata=no\nrunning=no\n", Proof::Nothing),
        ("api=no\ndata=yes\nrunning=yes\n", Proof::NoApi),
    ] {
        assert_eq!(Proof::of([&Answer::printed(printed.to_owned())]), proof, "{printed}");
    }
}

#[tokio::test(start_paused = true)]
async fn recovery_needs_the_confirmation_that_a_possible_quorum_is_gone() {
    let (fake, inv, parts) = (with_one_survivor().await, inventory(), bundle(&inventory()));
    let rest = without(&inv, &["cp1".into(), "cp3".into()]).unwrap();
    // The list of members is that of etcd, whatever the inventory has.
    for inv in [&inv, &rest] {
        assert_refused(&fake, inv, &Command::Recover(&[], parts.clone()), &["--gone cp1,cp3"]).await;
    }

    let command = Command::Recover(&["cp1", "cp3"], parts.clone());
    recover(&fake, &inv, &command, "cp2", STACKED).await;
    assert_eq!(plan_ids(&fake, &rest, &parts).await.unwrap(), [""; 0]);
    assert_refused(&fake, &inv, &command, &["etcd has a quorum"]).await;
}

#[tokio::test(start_paused = true)]
async fn member_with_the_newest_data_is_the_source_although_it_is_stopped() {
    let (inv, parts) = (inventory(), bundle(&inventory()));
    let fake = undisturbed(&inv, &parts).await;
    lose(&fake, &["cp1"], "cp3", STACKED);
    fake.world().machines.get_mut("cp2").unwrap().write(STACKED, b"older", 0o600, 1);
    fake.world().machines.get_mut("cp3").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");

    recover(&fake, &inv, &Command::Recover(&[], parts), "cp3", STACKED).await;
    assert_eq!(fake.world().etcd.keys().collect::<Vec<_>>(), ["cp2", "cp3"]);
}

#[tokio::test(start_paused = true)]
async fn etcd_on_its_own_hosts_is_recovered() {
    let inv = external::inventory();
    let parts = external::parts(&inv);
    let fake = external::installed_cluster(&inv, &parts).await;
    lose(&fake, &["e1", "e2"], "e3", OF_UNIT);
    recover(&fake, &inv, &Command::Recover(&["e1", "e2"], parts), "e3", OF_UNIT).await;
}

#[tokio::test(start_paused = true)]
async fn member_that_awaits_its_takeover_is_recovered() {
    let (fake, inv, parts) = unfinished_adoption::interrupted().await;
    lose(&fake, &["cp1", "cp2"], "cp3", STACKED);
    recover(&fake, &inv, &Command::Recover(&["cp1", "cp2"], parts.clone()), "cp3", OF_UNIT).await;
    converge(&fake, &without(&inv, &["cp1".into(), "cp2".into()]).unwrap(), &parts, 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn recovery_replaces_no_corefile_of_the_site() {
    let inv = read(&format!("{INVENTORY}[dns]\nforwarders = ['192.0.2.53']\n"));
    let (command, request) =
        (Command::Recover(&["cp1", "cp3"], bundle(&inv)), Request { dry_run: true, ..Request::default() });
    let plan =
        Operator::default().request(&with_one_survivor().await, &inv, &command, &request).await.unwrap().unwrap();

    let step = plan.steps.iter().find(|step| step.id.as_str() == "init/cp2/corefile").unwrap();
    assert!(matches!(&step.action, Action::WriteCorefile(write) if write.replaces == Replaces::Edited));
}
