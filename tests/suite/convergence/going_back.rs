//! The restore of a backup from before an upgrade returns the control planes, and then the workers in waves.

use provision::action::Action;
use provision::bundle::ArtifactKind;
use provision::core::node_paths::{ETCD_PROGRAM, ETCD_TRIAL_PROGRAM};
use provision::engine::Hold;
use provision::fake::{FakeCluster, Read, Spoil, SpoiledRead};
use provision::host::Query;
use provision::inventory::Inventory;
use provision::ops::Request;
use provision::ops::etcd::{Opening, Restore, RestoreOptions};

use super::commands::write_backup;
use super::external;
use super::identity::assert_refused;
use super::upgrade::{older, to_be_upgraded, with_two_workers};
use crate::support::operator::{Command, Operator, Shown, content, dry_run, run};
use crate::support::running_cluster::add_keys;
use crate::support::world::{INVENTORY, apply_once, copy, need, plan_ids, read};

const UNENCRYPTED: &str = "[backup]\nallow_unencrypted = \"I accept backups that anybody can read\"\n";
const NODES: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

struct Upgraded {
    fake: FakeCluster,
    old: Inventory,
    restore: Command,
    dir: tempfile::TempDir,
}

async fn upgraded() -> Upgraded {
    let (old, new) = (with_two_workers("1.36.2"), with_two_workers("1.36.3"));
    let (fake, parts) = to_be_upgraded(&old, &new, &[("web-1", "w1"), ("web-2", "w2")]).await;
    apply_once(&fake, &new, &parts).await.unwrap();

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup.tar");
    write_backup(&file, &old).await;

    need(&fake, &old, &older(&old));
    fake.world().may_go.extend(["cp1", "cp2", "cp3"].map(str::to_owned));
    Upgraded { restore: Command::Restore(file, true, older(&old)), fake, old, dir }
}

fn assert_returned(fake: &FakeCluster) {
    assert_eq!(NODES.map(|name| fake.world().kubelet_version(name)), ["v1.36.2"; 5]);
    let mut world = fake.world();
    // That lasts until the turn of each worker.
    world.violations.retain(|text| text != "a kubelet of v1.36.3 beside an API server of v1.36.2");
    assert_eq!(world.violations, [""; 0]);
    assert_eq!(world.etcd.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn workers_return_in_waves_after_all_control_planes_under_the_saved_plan() {
    let Upgraded { fake, old, restore, dir } = upgraded().await;
    let (operator, file) = (Operator::default(), dir.path().join("plan.json"));

    let save = Request { save: Some(file.clone()), ..Request::default() };
    let plan = operator.request(&fake, &old, &restore, &save).await.unwrap().unwrap();
    let drained = plan.later.iter().filter_map(|step| match &step.action {
        Action::Drain(drain) => Some(drain.node.as_str()),
        _ => None,
    });
    assert_eq!(drained.collect::<Vec<_>>(), ["w1", "w2"]);
    assert!(plan.warnings.iter().any(|warning| warning.contains("return to 1.36.2")), "{:?}", plan.warnings);

    let saved = Request { saved: Some(file), ..Request::default() };
    operator.request(&fake, &old, &restore, &saved).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_returned(&fake);

    let events = serde_json::to_string(&*operator.shown.events.0.lock().unwrap()).unwrap();
    let order = ["join-control-plane/cp3/kubeadm", "upgrade-worker/w1/uncordon", "upgrade-worker/w2/cordon"];
    assert!(order.map(|step| events.rfind(step).unwrap_or_else(|| panic!("{step}"))).is_sorted());
}

#[tokio::test(start_paused = true)]
async fn kubelets_restart_together_only_with_an_etcd_that_cannot_increase_its_revision() {
    let Upgraded { fake, old, mut restore, dir: _dir } = upgraded().await;
    let restarts = async |restore: &Command| {
        let plan = dry_run(&fake, &old, restore).await.unwrap();
        plan.steps.iter().filter(|step| matches!(step.action, Action::RenewKubelet(_))).count()
    };
    assert_eq!(restarts(&restore).await, 0);

    let Command::Restore(_, _, parts) = &mut restore else { unreachable!() };
    for etcd in parts.artifacts.iter_mut().filter(|part| part.kind == ArtifactKind::Archive && part.name == "etcd") {
        etcd.version = "3.5.9".into();
    }
    assert_eq!(restarts(&restore).await, 2);
}

#[tokio::test(start_paused = true)]
async fn newer_worker_that_the_old_inventory_lacks_is_refused_before_any_change() {
    let Upgraded { fake, mut old, restore, dir: _dir } = upgraded().await;
    old.hosts.retain(|host| host.name != "w2");

    assert_refused(&fake, &old, &restore, &["the kubelet on w2 is 1.36.3", "add a worker"]).await;
}

#[tokio::test(start_paused = true)]
async fn apply_returns_a_worker_that_the_restore_has_skipped() {
    let Upgraded { fake, old, restore, dir: _dir } = upgraded().await;
    fake.world().die("w2");
    run(&fake, &old, &restore).await.unwrap_or_else(|error| panic!("{}", error.report()));

    fake.world().machines.get_mut("w2").unwrap().dead = false;
    fake.world().dead.remove("w2");
    apply_once(&fake, &old, &older(&old)).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_returned(&fake);
}

#[tokio::test(start_paused = true)]
async fn worker_that_joined_after_the_backup_registers_again_and_returns() {
    let Upgraded { fake, old, restore, dir: _dir } = upgraded().await;
    let cluster = fake.clone();
    let shown = Shown::after_plan(move || _ = cluster.world().nodes.remove("w2"));
    let operator = Operator { shown: shown.into(), ..Operator::default() };

    operator.run(&fake, &old, &restore).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert!(!operator.text().contains("skipped"), "{}", operator.text());
    assert_returned(&fake);
}

#[tokio::test(start_paused = true)]
async fn rollback_that_cannot_keep_the_running_pods_is_refused_and_runs_with_the_flag_of_its_hint() {
    let Upgraded { fake, old, restore, dir } = upgraded().await;
    let with_calico = copy(&fake);
    let release = with_calico.world().releases["shop/hello"].clone();
    with_calico.world().releases.insert("tigera-operator/calico".into(), release);
    assert_refused(&with_calico, &old, &restore, &["Calico", "--exact"]).await;

    fake.world().machines.get_mut("cp1").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");
    assert_refused(&fake, &old, &restore, &["cp1", "--exact", "--on"]).await;

    let (operator, opening) = (Operator::default(), Opening::new(None, true, &old));
    let options =
        RestoreOptions { file: &dir.path().join("backup.tar"), opening: &opening, on: None, force_data_loss: true };
    let mut exact = Restore::new(&operator.env(&fake), &old, &options, || Ok(content(older(&old)))).unwrap();
    exact.is_exact = true;
    Box::pin(operator.operate(&fake, &old, &Request::default(), exact)).await.unwrap();

    assert!(operator.text().contains("applications have downtime"), "{}", operator.text());
    assert!(!fake.world().log.iter().any(|line| line.contains("etcd-prove") && line.contains("/running-pods")));
    assert_returned(&fake);
}

#[tokio::test(start_paused = true)]
async fn upgrade_writes_the_backup_that_its_printed_command_restores() {
    let with_backups = |version| {
        let mut inv = with_two_workers(version);
        inv.backup = read(&format!("{INVENTORY}{UNENCRYPTED}")).backup;
        inv
    };
    let (old, new, operator) = (with_backups("1.36.2"), with_backups("1.36.3"), Operator::default());
    let (fake, parts) = to_be_upgraded(&old, &new, &[]).await;
    add_keys(&fake);

    let warnings = dry_run(&fake, &with_two_workers("1.36.3"), &Command::Apply(parts.clone())).await.unwrap().warnings;
    assert!(warnings.iter().any(|warning| warning.contains("cannot be rolled back")), "{warnings:?}");

    // A run that continues the upgrade writes no second backup.
    let held = Request { hold: Some(Hold::ControlPlanes), ..Request::default() };
    operator.request(&fake, &new, &Command::Apply(parts.clone()), &held).await.unwrap_err();
    operator.run(&fake, &new, &Command::Apply(parts)).await.unwrap_or_else(|error| panic!("{}", error.report()));
    let printed = operator.text();
    let [_, command] = printed.split("to roll back to 1.36.2: provision etcd restore ").collect::<Vec<_>>()[..] else {
        panic!("{printed}")
    };

    need(&fake, &old, &older(&old));
    fake.world().may_go.extend(["cp1", "cp2", "cp3"].map(str::to_owned));
    let restore = Command::Restore(command.split(' ').next().unwrap().into(), true, older(&old));
    run(&fake, &old, &restore).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_returned(&fake);
}

#[tokio::test(start_paused = true)]
async fn component_that_cannot_be_rolled_back_and_has_changed_needs_consent() {
    let Upgraded { fake, mut old, restore, dir: _dir } = upgraded().await;
    old.platform = read(&format!("{INVENTORY}[platform]\nstorage = \"longhorn\"\n")).platform;
    let release = fake.world().releases["shop/hello"].clone();
    fake.world().releases.insert("longhorn-system/longhorn".into(), release);

    assert_refused(&fake, &old, &restore, &["returns longhorn", "--allow-older-components"]).await;
}

#[tokio::test(start_paused = true)]
async fn member_on_its_own_host_keeps_its_program_until_the_snapshot_is_proved() {
    let (inv, dir) = (external::inventory(), tempfile::tempdir().unwrap());
    let (parts, file) = (external::parts(&inv), dir.path().join("backup.tar"));
    let fake = external::installed_cluster(&inv, &parts).await;
    write_backup(&file, &inv).await;
    let members = ["e1", "e2", "e3"];
    for name in members {
        fake.world().machines.get_mut(name).unwrap().write(ETCD_PROGRAM, b"newer", 0o755, 1);
    }
    fake.world().may_go.extend(["cp1", "e1", "e2", "e3"].map(str::to_owned));
    let restore = Command::Restore(file, true, parts.clone());

    let operator =
        Operator { shown: Shown::interrupting_at("after restore/e1/snapshot").into(), ..Operator::default() };
    operator.run(&fake, &inv, &restore).await.unwrap_err();
    assert_eq!(members.map(|name| fake.world().machines[name].text(ETCD_PROGRAM)), ["newer"; 3]);

    run(&fake, &inv, &restore).await.unwrap_or_else(|error| panic!("{}", error.report()));
    assert_eq!(plan_ids(&fake, &inv, &parts).await.unwrap(), [""; 0]);
    assert!(!fake.world().machines.values().any(|machine| machine.has(ETCD_TRIAL_PROGRAM)));
}

#[tokio::test(start_paused = true)]
async fn plan_names_a_worker_whose_version_cannot_be_read() {
    let Upgraded { fake, old, restore, dir: _dir } = upgraded().await;
    let read = Read::Query(Query::KubeletVersion);
    fake.world().reads.spoiled = Some(SpoiledRead { read, host: Some("w2".into()), how: Spoil::Fail });

    let warnings = dry_run(&fake, &old, &restore).await.unwrap().warnings.join("\n");
    assert!(warnings.contains("w2: failed to read the version of the kubelet"), "{warnings}");
}
