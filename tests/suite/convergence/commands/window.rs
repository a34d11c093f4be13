//! Plans say how long they take, and a run ends in a safe place before its window does.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use provision::core::error::{Error, Kind, Result};
use provision::core::{Event, Outcome, Sink as _};
use provision::engine::{Hold, Journal};
use provision::ops::{Request, SavedPlan};
use provision::plan::{Change, Estimate};

use super::list::all_cases;
use super::{Case, names, write_backup};
use crate::convergence::upgrade;
use crate::support::operator::{Command, Operator};
use crate::support::world::{assert_sound, copy, need, snapshot};

const SOAK_S: u64 = 3600;

impl Case {
    pub(super) async fn with(&self, operator: &Operator, request: Request) -> Result<()> {
        operator.request(&self.fake, &self.inv, &self.command, &request).await.map(drop)
    }

    async fn estimate(&self, operator: &Operator) -> Estimate {
        let dry_run = Request { dry_run: true, ..Request::default() };
        operator.request(&self.fake, &self.inv, &self.command, &dry_run).await.unwrap().unwrap().estimate.unwrap()
    }

    /// The nodes whose kubelet has the version of the inventory, and whose turn has ended. No node may be in its turn.
    pub(super) fn upgraded(&self) -> Vec<String> {
        let world = self.fake.world();
        assert!(world.nodes.values().all(|node| !node.unschedulable && node.marks.is_empty()), "{:?}", world.nodes);

        let version = self.inv.version_name();
        world.nodes.keys().filter(|name| world.kubelet_version(name) == version).cloned().collect()
    }
}

fn until(end: DateTime<Utc>) -> Change {
    Change { window_end: Some(end), ..Change::default() }
}

fn assert_paused(result: Result<()>, parts: &[&str]) -> Error {
    let error = result.unwrap_err();
    let report = error.report();

    assert!(error.kind().exit_code() == 6 && parts.iter().all(|part| report.contains(part)), "{report}");
    assert!(report.starts_with("Paused: "), "{report}");
    error
}

/// Each wave of workers takes an hour.
async fn slow(name: &str) -> Case {
    let mut case = Case::new(name).await;
    case.inv.upgrade.soak_s = SOAK_S;
    case
}

#[tokio::test(start_paused = true)]
async fn upgrade_stops_after_the_canary_and_continues_in_the_next_window_under_its_approval() {
    let mut case = slow("upgrade").await;
    let (key, first) = (case.requires("ann"), Utc::now());
    let text = case.save_with(Request { change: until(first + TimeDelta::minutes(100)), ..Request::default() }).await;
    assert!(text.contains("Window ends: ") && text.contains("the change may need another one"), "{text}");
    case.approve(&key);
    let saved = |change| Request { saved: Some(case.file()), change, ..Request::default() };

    // A later end does not prolong the approved window.
    let operator = Operator::default();
    let result = case.with(&operator, saved(until(first + TimeDelta::days(1)))).await;
    assert_paused(result, &["the turn of w2, w3 may take", "upgrade-worker of w[2-4]", "--window-end"]);
    assert_eq!(case.upgraded(), ["cp1", "cp2", "cp3", "w1"]);
    assert!(operator.text().contains("no node is left cordoned"), "{}", operator.text());

    let next = first + TimeDelta::days(7);
    let (operator, before) = (Operator { now: Some(next), ..Operator::default() }, snapshot(&case.fake));
    assert_paused(case.with(&operator, saved(Change::default())).await, &["the window has ended; nothing was changed"]);
    assert_eq!(snapshot(&case.fake), before);

    case.with(&operator, saved(until(next + TimeDelta::hours(3)))).await.unwrap();
    assert_eq!(case.upgraded().len(), 7);
    assert_sound(&case.fake, "two windows");
    case.assert_refused("is used up", case.carry_out(&operator)).await;
}

#[tokio::test(start_paused = true)]
async fn reboot_continues_a_week_later_and_reboots_no_host_twice() {
    let mut case = slow("reboot").await;
    case.command = Command::Reboot("worker");
    let first = Utc::now();
    case.save_with(Request { change: until(first + TimeDelta::minutes(100)), ..Request::default() }).await;
    assert_paused(case.carry_out(&Operator::default()).await, &["the turn of w2 may take"]);

    let next = first + TimeDelta::days(7);
    case.fake.world().seconds += 7 * 24 * 3600;
    let request = Request { saved: Some(case.file()), change: until(next + TimeDelta::hours(2)), ..Request::default() };
    case.with(&Operator { now: Some(next), ..Operator::default() }, request).await.unwrap();

    let reboots: Vec<String> =
        case.fake.world().log.iter().filter(|line| line.ends_with(": reboot")).cloned().collect();
    assert_eq!(reboots, ["w1: reboot", "w2: reboot"]);
}

#[tokio::test(start_paused = true)]
async fn no_command_begins_in_a_window_that_is_too_short_or_is_saved_for_one_that_has_passed() {
    for name in all_cases() {
        println!("-- {name}");
        let (case, now) = (Case::new(name).await, Utc::now());
        let (operator, before) = (Operator { now: Some(now), ..Operator::default() }, snapshot(&case.fake));

        let short = Request { change: until(now + TimeDelta::seconds(1)), ..Request::default() };
        assert_paused(case.with(&operator, short).await, &["the window ", "nothing was changed"]);
        assert_eq!(snapshot(&case.fake), before, "{name}");

        let passed = now - TimeDelta::minutes(1);
        for change in [until(passed), Change { not_after: Some(passed), ..Change::default() }] {
            let request = Request { save: Some(case.file()), change, ..Request::default() };
            case.assert_refused("no plan was saved", case.with(&operator, request)).await;
            assert!(!case.file().exists());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn turn_that_an_earlier_run_has_begun_ends_after_the_window() {
    let case = slow("upgrade").await;
    let first = Utc::now();
    case.save_with(Request { change: until(first + TimeDelta::minutes(100)), ..Request::default() }).await;
    assert_paused(case.carry_out(&Operator::default()).await, &["the turn of w2, w3"]);

    {
        let mut world = case.fake.world();
        let node = world.nodes.get_mut("w4").unwrap();
        node.unschedulable = true;
        node.marks =
            [("upgrading-to", "v1.36.3"), ("cordoned-by", "upgrade")].map(|(k, v)| (k.into(), v.into())).into();
    }
    let operator = Operator { now: Some(first + TimeDelta::days(1)), ..Operator::default() };
    assert_paused(case.carry_out(&operator).await, &["the window has ended"]);
    assert_eq!(case.upgraded(), ["cp1", "cp2", "cp3", "w1", "w4"]);
}

#[tokio::test(start_paused = true)]
async fn run_holds_after_the_control_planes_and_after_the_canary() {
    let case = Case::new("upgrade").await;
    case.save().await;
    let held = |hold| Request { saved: Some(case.file()), hold, ..Request::default() };
    let operator = Operator::default();

    assert_paused(case.with(&operator, held(Some(Hold::ControlPlanes))).await, &["holds after the control planes"]);
    assert_eq!(case.upgraded(), ["cp1", "cp2", "cp3"]);
    assert_paused(case.with(&operator, held(Some(Hold::Canary))).await, &["without --hold-after"]);
    assert_eq!(case.upgraded(), ["cp1", "cp2", "cp3", "w1"]);

    case.with(&operator, held(None)).await.unwrap();
    assert_eq!(case.upgraded().len(), 7);

    let restore = Case::new("restore").await;
    let error = restore.with(&operator, Request { hold: Some(Hold::Canary), ..Request::default() }).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Usage);
}

#[tokio::test(start_paused = true)]
async fn estimate_has_each_wave_and_comes_from_a_journal_when_there_is_one() {
    let mut case = slow("upgrade").await;
    let operator = Operator::default();
    let by_default = case.estimate(&operator).await;
    let waves: Vec<String> = by_default.waves.iter().map(|wave| wave.hosts.join(" ")).collect();
    assert_eq!(waves, ["cp1", "cp2", "cp3", "cp1", "cp2", "cp3", "w1", "w2 w3", "w4"]);
    assert!(by_default.waves[6..].iter().all(|wave| (SOAK_S..SOAK_S + 60).contains(&wave.duration.least_s)));
    assert!(operator.text().contains(" min, from defaults and the periods that pods declare\n"), "{}", operator.text());
    assert!(operator.text().contains("\n  upgrade-worker of w2, w3: 60 to "), "{}", operator.text());

    // The approval holds although the operator's journals give another estimate.
    case.save().await;
    let before = copy(&case.fake);
    let journal = Journal::create_in(operator.dir.path(), "lab", "0-earlier", "apply", None).unwrap();
    let (step, host) = ("upgrade-worker/w4/drain".into(), "w4".into());
    journal.event(&Event::StepEnded { step, host, outcome: Outcome::Changed, seconds: 4000.0 });
    let learned = case.estimate(&operator).await;
    assert!(learned.waves[8].duration.least_s >= SOAK_S + 3000 && learned.from_journals == 4, "{learned:?}");
    assert_ne!(SavedPlan::read(&case.file()).unwrap().plan.estimate, Some(learned));

    let begun = tokio::time::Instant::now();
    case.carry_out(&operator).await.unwrap();
    let took_s = begun.elapsed().as_secs();

    case.fake = before;
    let total = case.estimate(&operator).await.total;
    assert!(total.least_s <= took_s + 60 && (took_s..took_s * 13 / 10).contains(&total.most_s), "{took_s}: {total:?}");
}

#[tokio::test(start_paused = true)]
async fn progress_has_the_time_that_is_left_and_the_step_that_takes_long() {
    let (case, operator) = (slow("upgrade").await, Operator::default());
    case.with(&operator, Request::default()).await.unwrap();

    let events = operator.shown.events.0.lock().unwrap();
    let mut hours_left = BTreeMap::new();
    for event in events.iter() {
        if let Event::TimeLeft { hosts, left } = event {
            hours_left.insert(hosts.join(" "), left.least_s / SOAK_S);
        }
    }
    assert_eq!(["w1", "w2 w3", "w4"].map(|wave| hours_left[wave]), [3, 2, 1]);
    assert!(events.iter().any(|event| matches!(event, Event::StillRunning { step, .. } if step.ends_with("/gate-1"))));
}

#[tokio::test(start_paused = true)]
async fn waves_of_an_upgrade_follow_the_zones_of_the_inventory_and_of_the_nodes() {
    let mut case = Case::new("upgrade").await;
    case.inv.hosts.iter_mut().filter(|host| host.name == "w2").for_each(|host| host.zone = Some("a".into()));
    let zone = ("topology.kubernetes.io/zone".to_owned(), "a".to_owned());
    case.fake.world().nodes.get_mut("w4").unwrap().labels.extend([zone]);

    let waves = case.estimate(&Operator::default()).await.waves;
    assert_eq!(waves[6..].iter().map(|wave| wave.hosts.join(" ")).collect::<Vec<_>>(), ["w1", "w2 w4", "w3"]);
}

#[tokio::test(start_paused = true)]
async fn containerd_gets_its_settings_in_the_turn_of_the_upgrade_unless_the_kubelet_gets_some_too() {
    for (name, phase) in [("upgrade", "upgrade-worker"), ("upgrade with settings", "settings-worker")] {
        let (case, operator) = (Case::new(name).await, Operator::default());
        let now = case.fake.world().tick();
        case.fake.world().machines.get_mut("w2").unwrap().write("/etc/containerd/config.toml", b"edited", 0o644, now);

        case.with(&operator, Request::default()).await.unwrap();
        let steps = operator.shown.steps();
        let phases: Vec<&str> =
            steps.iter().filter(|step| step.id.contains("/w2/containerd")).map(|step| step.phase.as_str()).collect();
        assert_eq!(phases, [phase]);
        assert_ne!(case.fake.world().machines["w2"].text("/etc/containerd/config.toml"), "edited");
    }
}

#[tokio::test(start_paused = true)]
async fn approval_of_a_change_that_has_begun_ends_at_the_date_that_the_plan_shows() {
    let (case, first) = (slow("upgrade").await, Utc::now());
    let text = case.save_with(Request { change: until(first + TimeDelta::minutes(100)), ..Request::default() }).await;
    assert_paused(case.carry_out(&Operator::default()).await, &["the turn of w2, w3 may take"]);
    let on_day = |day| Operator { now: Some(first + TimeDelta::days(day)), ..Operator::default() };
    let until_day =
        |day| Request { saved: Some(case.file()), change: until(first + TimeDelta::days(day)), ..Request::default() };

    case.assert_refused("is valid until", case.with(&on_day(1), until_day(9000))).await;
    case.assert_refused("is valid until", case.with(&on_day(31), until_day(32))).await;
    assert!(text.contains("Valid until: ") && text.contains("in later windows"), "{text}");

    case.with(&on_day(28), until_day(29)).await.unwrap();
    assert_eq!(case.upgraded().len(), 7);
}

#[tokio::test(start_paused = true)]
async fn restore_ends_the_approval_of_the_change_that_it_takes_back() {
    let (case, operator) = (Case::new("upgrade").await, Operator::default());
    let (old, backup) = (upgrade::at("1.36.2"), case.dir.path().join("backup.tar"));
    write_backup(&backup, &old).await;
    case.save().await;
    let held = Request { saved: Some(case.file()), hold: Some(Hold::ControlPlanes), ..Request::default() };
    assert_paused(case.with(&operator, held).await, &["holds after the control planes"]);

    need(&case.fake, &old, &upgrade::older(&old));
    case.fake.world().may_go.extend(names(&["cp1", "cp2", "cp3"]));
    operator.run(&case.fake, &old, &Command::Restore(backup, true, upgrade::older(&old))).await.unwrap();

    for operator in [&operator, &Operator::default()] {
        case.assert_refused("is used up", case.carry_out(operator)).await;
    }
}
