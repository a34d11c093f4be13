//! Only `apply` makes the pending changes of an inventory, and an unfinished upgrade prevents no repair.

use std::sync::Arc;

use provision::core::error::{Kind, Result};
use provision::core::{Event, Outcome};
use provision::engine::Hold;
use provision::fake::FakeCluster;
use provision::ops::Request;
use provision::plan::without;

use super::{Case, DRAIN, names, write_backup};
use crate::convergence::external;
use crate::convergence::recovery::{STACKED, lose};
use crate::support::operator::{Command, Operator, Shown, dry_run, run};
use crate::support::world::{assert_sound, bundle, copy, plan_ids};

/// The places at which an upgrade can rest.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Upgrade {
    AfterFirstControlPlane,
    HeldAfterControlPlanes,
    HeldAfterCanary,
}

const UNFINISHED: [Upgrade; 3] =
    [Upgrade::AfterFirstControlPlane, Upgrade::HeldAfterControlPlanes, Upgrade::HeldAfterCanary];

/// The inventory also has a setting that no worker has got yet.
pub(super) async fn unfinished(upgrade: Upgrade) -> Case {
    let (mut case, mut operator) = (Case::new("upgrade").await, Operator::default());
    let hold = match upgrade {
        Upgrade::HeldAfterControlPlanes => Some(Hold::ControlPlanes),
        Upgrade::HeldAfterCanary => Some(Hold::Canary),
        Upgrade::AfterFirstControlPlane => None,
    };
    if hold.is_none() {
        operator.shown = Arc::new(Shown::interrupting_at("after upgrade-control-plane/cp1/kubeadm-upgrade"));
    }

    let error = case.with(&operator, Request { hold, ..Request::default() }).await.unwrap_err();
    assert!(matches!(error.kind(), Kind::Paused | Kind::Interrupted), "{}", error.report());
    case.inv.kubelet.extra_args.insert("v".into(), "4".into());
    case
}

fn succeeds(result: Result<()>, what: &str) {
    result.unwrap_or_else(|error| panic!("{what}: {}", error.report()));
}

/// The steps that belong to the turn of a worker in `apply`, or upgrade a control plane.
fn started_turns(operator: &Operator) -> Vec<String> {
    let events = operator.shown.events.0.lock().unwrap();
    let started = events.iter().filter_map(|event| match event {
        Event::StepStarted { step, .. } => Some(step.to_string()),
        _ => None,
    });

    let phases = ["upgrade-control-plane/", "upgrade-worker/", "settings-worker/"];
    started.filter(|step| phases.iter().any(|phase| step.starts_with(phase))).collect()
}

/// The steps that have changed a host, and that the plan has not shown.
fn changes_beside_the_plan(operator: &Operator) -> Vec<String> {
    let shown = operator.shown.ids.lock().unwrap();
    let events = operator.shown.events.0.lock().unwrap();
    let changed = events.iter().filter_map(|event| match event {
        Event::StepEnded { step, outcome: Outcome::Changed, .. } => Some(step.clone()),
        _ => None,
    });

    changed.filter(|step| !shown.contains(step)).collect()
}

pub(super) fn switch_off(fake: &FakeCluster, name: &str) {
    let mut world = fake.world();
    world.die(name);
    world.machines.get_mut(name).unwrap().dead = true;
    world.needed_images.remove(name);
}

/// `apply` completes the upgrade on the hosts that are left.
async fn assert_completes(case: &Case, gone: &[&str], what: &str) {
    let (inv, parts) = (without(&case.inv, &names(gone)).unwrap(), bundle(&case.inv));
    succeeds(run(&case.fake, &inv, &Command::Apply(parts.clone())).await, what);

    assert_eq!(case.upgraded().len(), inv.hosts.len(), "{what}");
    assert_eq!(plan_ids(&case.fake, &inv, &parts).await.unwrap(), [""; 0], "{what}");
    assert_sound(&case.fake, what);
}

#[tokio::test(start_paused = true)]
async fn no_other_command_than_apply_continues_an_upgrade_or_changes_the_settings_of_workers() {
    let mut with_setting = Case::new("drain").await;
    with_setting.inv.kubelet.extra_args.insert("v".into(), "4".into());

    for case in [unfinished(Upgrade::HeldAfterControlPlanes).await, with_setting] {
        let backup = case.dir.path().join("backup.tar");
        write_backup(&backup, &case.inv).await;
        let mut commands = case.every_command().await;
        commands.retain(|(words, _)| *words != "apply");
        // The backup has this version.
        if case.inv.version_name() == "v1.36.2" {
            commands.push(("etcd restore --force-data-loss", Command::Restore(backup, true, bundle(&case.inv))));
        }

        for (words, command) in commands {
            let (fake, operator) = (copy(&case.fake), Operator::default());
            fake.world().may_go.extend(names(&["cp1", "cp2", "cp3"]));
            if words == "etcd recover" {
                lose(&fake, &["cp1", "cp3"], "cp2", STACKED);
            }

            let result = case.run_on(&operator, &fake, &case.inv, &command).await;
            assert_eq!(started_turns(&operator), [""; 0], "{words}");
            let mut beside = changes_beside_the_plan(&operator);
            // The plan of a replacement says in one line that the other hosts then forget the old node. A control plane that
            // a restore joins still has its mark when the plan is made.
            let forgets = |step: &str| step.ends_with("/routes-file") || step.starts_with("endpoint/");
            beside.retain(|step| !(words.starts_with("node replace") && forgets(step) || step.ends_with("/joined")));
            assert_eq!(beside, [""; 0], "{words}");
            if ["node remove cp2", "etcd recover", "etcd restore --force-data-loss"].contains(&words) {
                succeeds(result, words);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn dead_node_is_removed_in_an_unfinished_upgrade_which_then_continues() {
    for (upgrade, node) in UNFINISHED.into_iter().flat_map(|upgrade| [(upgrade, "cp2"), (upgrade, "w3")]) {
        let (case, operator) = (unfinished(upgrade).await, Operator::default());
        let what = &format!("{node} in {upgrade:?}");
        switch_off(&case.fake, node);

        let removal = Command::Leave(names(&[node]), None, bundle(&case.inv));
        succeeds(operator.run(&case.fake, &case.inv, &removal).await, what);
        assert_eq!(started_turns(&operator), [""; 0], "{what}");
        assert!(operator.text().contains("stays pending"), "{}", operator.text());

        case.fake.world().machines.remove(node);
        assert_completes(&case, &[node], what).await;
    }
}

#[tokio::test(start_paused = true)]
async fn worker_is_rebooted_and_certificates_are_renewed_in_an_unfinished_upgrade() {
    for upgrade in UNFINISHED {
        let (case, what) = (unfinished(upgrade).await, &format!("{upgrade:?}"));
        let before = case.fake.world().kubelet_version("w3");

        succeeds(run(&case.fake, &case.inv, &Command::Reboot("w3")).await, what);
        succeeds(run(&case.fake, &case.inv, &Command::Renew).await, what);
        assert_eq!(case.fake.world().kubelet_version("w3"), before, "{what}");

        assert_completes(&case, &[], what).await;
    }
}

#[tokio::test(start_paused = true)]
async fn worker_returns_from_its_repair_in_an_unfinished_upgrade() {
    for upgrade in UNFINISHED {
        let (case, what) = (unfinished(upgrade).await, &format!("{upgrade:?}"));

        succeeds(run(&case.fake, &case.inv, &DRAIN).await, what);
        succeeds(run(&case.fake, &case.inv, &Command::Uncordon("w2")).await, what);
        assert_completes(&case, &[], what).await;
    }
}

#[tokio::test(start_paused = true)]
async fn worker_is_drained_and_uncordoned_while_a_control_plane_is_off() {
    let case = Case::new("drain").await;
    switch_off(&case.fake, "cp1");

    succeeds(run(&case.fake, &case.inv, &DRAIN).await, "drain");
    succeeds(run(&case.fake, &case.inv, &Command::Uncordon("w2")).await, "uncordon");
    assert!(!case.fake.world().nodes["w2"].unschedulable);
}

#[tokio::test(start_paused = true)]
async fn control_plane_that_etcd_cannot_spare_is_refused_in_the_plan_of_each_command() {
    let case = Case::new("drain").await;
    let absences = [
        Command::Drain("cp2", "disk"),
        Command::Reboot("cp2"),
        Command::Reset(Some(names(&["cp2"]))),
        Command::Leave(names(&["cp2"]), None, bundle(&case.inv)),
    ];

    let with_member_down = copy(&case.fake);
    with_member_down.world().machines.get_mut("cp3").unwrap().files.remove("/etc/kubernetes/manifests/etcd.yaml");
    succeeds(run(&case.fake, &case.inv, &Command::Drain("cp3", "fan")).await, "the first drain");
    for (fake, command) in
        [&with_member_down, &case.fake].into_iter().flat_map(|fake| absences.iter().map(move |c| (fake, c)))
    {
        let error = dry_run(fake, &case.inv, command).await.err().unwrap();
        assert!(error.kind() == Kind::Refused && error.report().contains("cp3"), "{}", error.report());
    }

    for restart in [Command::Defrag, Command::Renew] {
        let warnings = dry_run(&case.fake, &case.inv, &restart).await.unwrap().warnings.join("\n");
        assert!(warnings.contains("cp3 is out for a repair"), "{warnings}");
    }
    succeeds(run(&case.fake, &case.inv, &Command::Uncordon("cp3")).await, "the hint");
    for command in &absences {
        dry_run(&case.fake, &case.inv, command).await.unwrap_or_else(|error| panic!("{}", error.report()));
    }
}

#[tokio::test(start_paused = true)]
async fn lost_control_planes_without_members_are_removed_although_one_is_out_for_a_repair() {
    let mut inv = external::inventory();
    for number in [3, 4] {
        let mut host = inv.hosts.iter().find(|host| host.role.is_control_plane()).unwrap().clone();
        (host.name, host.address) = (format!("plane{number}"), format!("192.168.10.9{number}").parse().unwrap());
        inv.hosts.push(host);
    }
    let parts = external::parts(&inv);
    let fake = external::installed_cluster(&inv, &parts).await;

    succeeds(run(&fake, &inv, &Command::Drain("plane3", "fan")).await, "the drain");
    ["plane3", "plane4"].iter().for_each(|name| switch_off(&fake, name));
    succeeds(run(&fake, &inv, &Command::Leave(names(&["plane3", "plane4"]), None, parts)).await, "the removal");
}

#[tokio::test(start_paused = true)]
async fn control_plane_that_was_reset_in_a_held_upgrade_joins_before_the_first_drain() {
    let (case, operator) = (unfinished(Upgrade::HeldAfterControlPlanes).await, Operator::default());
    succeeds(run(&case.fake, &case.inv, &Command::Reset(Some(names(&["cp3"])))).await, "the reset");

    case.save().await;
    succeeds(case.carry_out(&operator).await, "apply");
    let events = serde_json::to_string(&*operator.shown.events.0.lock().unwrap()).unwrap();
    let order = ["join-control-plane/cp3/kubeadm", "upgrade-worker/w1/cordon"];
    assert!(order.map(|step| events.rfind(step).unwrap_or_else(|| panic!("{step}"))).is_sorted());
    assert_completes(&case, &[], "the rest").await;
}
