//! etcd has lost its quorum: what `status` says, and the recovery from a member that is left.

use provision::action::{Action, Replaces};
use provision::cluster::state::control_plane::vitals::Proof;
use provision::fake::{EMPTY_DATABASE, FakeCluster, Fault, WITH_ALARM};
use provision::host::Answer;
use provision::inventory::{Inventory, Role};
use provision::ops::etcd::Recover;
use provision::ops::{Request, Triage};
use provision::plan::without;
use provision::status::{Status, StatusInput, questions, text};

use super::identity::assert_refused;
use super::{external, unfinished_adoption};
use crate::support::operator::{Command, Operator, content, dry_run, last_shown, operate, run};
use crate::support::running_cluster::add_keys;
use crate::support::sweep::{Faulted, Sweep};
use crate::support::world::{INVENTORY, bundle, converge, fresh, inventory, plan_ids, read, undisturbed};

pub const STACKED: &str = "/var/lib/etcd/member";
const OF_UNIT: &str = "/var/lib/provision-etcd/member";

/// Destroys machines, and gives the newest data to the member of another one. Longer data is newer.
pub fn lose(fake: &FakeCluster, lost: &[&str], survivor: &str, path: &str) {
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

/// The status as the command creates it.
pub async fn status(fake: &FakeCluster, inv: &Inventory) -> Status {
    status_of(&Triage::connect(&Operator::default().env(fake), inv).await, inv).await
}

async fn status_of(triage: &Triage, inv: &Inventory) -> Status {
    let facts = &triage.gather(inv, 5).await.0;
    let answers = &triage.observe(questions(inv, facts), 5).await.unwrap();
    Status::new(StatusInput {
        inv,
        facts,
        answers,
        errors: Vec::new(),
        inventory: String::new(),
        last: None,
        checked_at: String::new(),
    })
}

#[tokio::test(start_paused = true)]
async fn status_begins_with_the_lost_quorum_and_the_next_command() {
    let status = status(&with_one_survivor().await, &inventory()).await;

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
async fn recovery_with_new_machines_continues_after_a_kill_between_its_control_planes() {
    let (inv, parts) = (inventory(), bundle(&inventory()));
    let (fake, new) = (undisturbed(&inv, &parts).await, fresh(&inv, &parts));
    lose(&fake, &[], "cp1", STACKED);
    for name in ["cp2", "cp3"] {
        let mut world = fake.world();
        world.machines.insert(name.into(), new.world().machines[name].clone());
        world.needed_images.remove(name);
    }

    let command = Command::Recover(&["cp2", "cp3"], parts);
    let recovery = async |fake: &FakeCluster| run(fake, &inv, &command).await.map(drop);
    let sweep = Sweep::new("recovery with new machines", &fake, &[Fault::KillAfterEffect], recovery).await;
    let log = sweep.reference.world().log.clone();
    let clears = |line: &String| line.contains(": clear aside=") || line.ends_with("write /etc/provision/restoring");
    let mut sweep = sweep.only(|call| log.get(call.logged).is_some_and(clears)).unsampled();

    while let Some(Faulted { fake, .. }) = sweep.next_fault().await {
        // The lease of the killed run expires.
        fake.world().seconds += 400;
        recover(&fake, &inv, &command, "cp1", STACKED).await;
    }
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
async fn etcd_is_installed_before_the_data_is_copied() {
    let (fake, inv, operator) = (with_one_survivor().await, inventory(), Operator::default());
    let mut parts = bundle(&inv);
    let with_program = external::parts(&inv).artifacts.into_iter().find(|artifact| artifact.name == "etcd").unwrap();
    *parts.artifacts.iter_mut().find(|artifact| artifact.name == "etcd").unwrap() = with_program;

    operator.run(&fake, &inv, &Command::Recover(&["cp1", "cp3"], parts)).await.unwrap();
    let events = serde_json::to_string(&*operator.shown.events.0.lock().unwrap()).unwrap();
    assert!(events.rfind("runtime/cp2/etcd\"").unwrap() < events.find("snapshot/cp2/data").unwrap());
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
    assert!(!fake.world().machines["w1"].has(provision::cluster::facts::ADOPTING_FILE));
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

#[tokio::test(start_paused = true)]
async fn empty_database_is_neither_recommended_nor_recovered() {
    let (fake, inv) = (with_one_survivor().await, inventory());
    fake.world().machines.get_mut("cp2").unwrap().write(STACKED, EMPTY_DATABASE, 0o600, 1);

    let next = status(&fake, &inv).await.outage.unwrap().next;
    assert!(next.contains("provision etcd restore"), "{next}");
    assert_refused(&fake, &inv, &Command::Recover(&["cp1", "cp3"], bundle(&inv)), &["provision etcd restore"]).await;
}

#[tokio::test(start_paused = true)]
async fn data_that_is_older_than_a_backup_is_recovered_only_when_it_is_named() {
    const NOVEMBER_21: u64 = 1_795_219_200;
    const BACKUP: &str = "/var/lib/provision-backups/lab-20261205T023000Z.5f3a9c01.tar.age";
    let (fake, inv) = (with_one_survivor().await, inventory());
    fake.world().now_s = NOVEMBER_21.cast_signed() + 15 * 86_400;
    fake.world().machines.get_mut("cp2").unwrap().write(STACKED, b"old objects", 0o600, NOVEMBER_21);

    let command = Command::Recover(&["cp1", "cp3"], bundle(&inv));
    let plan = dry_run(&fake, &inv, &command).await;
    let shown = last_shown(&plan);
    assert!(shown.contains("last changed at 2026-11-21T00:00:00Z (15 days and 0 h ago)"), "{shown}");
    assert!(shown.contains("the data on cp2 is older than a day"), "{shown}");

    fake.world().machines.get_mut("cp2").unwrap().write(BACKUP, b"", 0o600, 1);
    assert_refused(&fake, &inv, &command, &[BACKUP, "--from cp2"]).await;
    let (gone, from) = (vec!["cp1".into(), "cp3".into()], Some("cp2".into()));
    operate(&fake, &inv, Recover { gone, from, snapshot: None, bundle: content(bundle(&inv)) }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn all_members_start_from_the_data_without_its_alarm() {
    let inv = external::inventory();
    let parts = external::parts(&inv);
    let fake = external::installed_cluster(&inv, &parts).await;
    lose(&fake, &["e1"], "e3", OF_UNIT);
    let full = [&b"the newest objects"[..], WITH_ALARM].concat();
    fake.world().machines.get_mut("e3").unwrap().write(OF_UNIT, &full, 0o600, 1);
    fake.world().machines.get_mut("e2").unwrap().units.get_mut("provision-etcd.service").unwrap().active = false;

    recover(&fake, &inv, &Command::Recover(&[], parts), "e3", OF_UNIT).await;
    let world = fake.world();
    assert_eq!(world.machines["e2"].text(OF_UNIT), "e2\nthe newest objects");
    assert_eq!(world.log.iter().filter(|line| line.contains(": etcd-prove ")).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn applications_of_the_first_control_plane_stay_and_those_of_the_others_are_named() {
    const VOLUME: &str = "/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/cache/file";
    let mut inv = inventory();
    inv.hosts.retain(|host| host.role.is_control_plane());
    inv.hosts.iter_mut().for_each(|host| host.role = Role::Both);
    let fake = undisturbed(&inv, &bundle(&inv)).await;
    lose(&fake, &["cp1"], "cp2", STACKED);
    fake.world().machines.get_mut("cp3").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");
    for (name, machine) in &mut fake.world().machines {
        machine.write(VOLUME, b"", 0o600, 1);
        for pod in [&format!("shop_web-{name}_1"), "kube-system_dns_2", "provision-verify_verify_3"] {
            machine.write(&format!("/var/log/pods/{pod}/log"), b"", 0o600, 1);
        }
    }

    let command = Command::Recover(&[], bundle(&inv));
    let mut warnings = dry_run(&fake, &inv, &command).await.unwrap().warnings;
    warnings.retain(|warning| warning.contains("pods"));
    assert_eq!(warnings, ["cp3: its pods stop, and lose their emptyDir volumes: shop/web-cp3"]);

    recover(&fake, &inv, &command, "cp2", STACKED).await;
    assert_eq!(["cp2", "cp3"].map(|name| fake.world().machines[name].has(VOLUME)), [true, false]);
}

#[tokio::test(start_paused = true)]
async fn host_that_denies_the_login_is_no_lost_member() {
    let (fake, inv) = (with_one_survivor().await, inventory());
    for name in ["cp1", "cp3"] {
        let mut world = fake.world();
        let machine = world.machines.get_mut(name).unwrap();
        (machine.dead, machine.denies_login) = (false, true);
    }

    let next = status(&fake, &inv).await.outage.unwrap().next;
    assert!(next.contains("repair the login to cp1") && !next.contains("--gone"), "{next}");
    let report = run(&fake, &inv, &Command::Recover(&["cp1", "cp3"], bundle(&inv))).await.unwrap_err().report();
    assert!(report.contains("its member of etcd is not lost"), "{report}");
}

#[tokio::test(start_paused = true)]
async fn status_names_the_former_address_of_a_member_that_cannot_start() {
    let (fake, inv) = (with_one_survivor().await, inventory());
    let mut triage = Triage::connect(&Operator::default().env(&fake), &inv).await;

    for (address, cause) in [("10.9.9.12", "new addresses: cp2 had 10.9.9.12"), ("192.168.10.12", "no quorum")] {
        let vitals = format!("api=no\ndata=yes\nrunning=no\nlistens=https://{address}:2380\n");
        triage.vitals.insert("cp2".into(), Answer::printed(vitals));

        let outage = status_of(&triage, &inv).await.outage.unwrap();
        assert!(outage.cause.ends_with(cause), "{outage:?}");
    }
}
