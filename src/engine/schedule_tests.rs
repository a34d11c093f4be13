#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::action::{self, Action, Disruption};
use crate::core::{Digest, PHASES};

type Outcome = std::result::Result<(), TestCaseError>;

fn step(id: String, phase: PhaseId, host: String, needs: Vec<String>) -> Step {
    let action = if phase == PhaseId::Distribute {
        Action::PutBlob(action::PutBlob { digest: Digest::of(id.as_bytes()), size: 1, artifact: id.clone() })
    } else {
        Action::SwapOff(action::SwapOff {})
    };
    let disruption = Disruption::Quiet;
    let (id, needs) = (id.as_str().into(), needs.iter().map(|need| need.as_str().into()).collect());
    Step { id, phase, host, action, reason: String::new(), diff: None, disruption, needs }
}

/// Plans like those of the planner: the phases are in order, a step needs only earlier
/// steps, and any host has any step.
fn plans() -> impl Strategy<Value = Vec<Step>> {
    let raw = prop::collection::vec((0..PHASES.len(), 0..5usize, prop::collection::vec(any::<u16>(), 0..3)), 0..40);
    raw.prop_map(|mut raw| {
        raw.sort_by_key(|r| r.0);
        let mut steps: Vec<Step> = Vec::new();
        for (n, (phase, host, needs)) in raw.into_iter().enumerate() {
            let needs = needs.iter().filter(|_| n > 0).map(|&k| steps[usize::from(k) % n].id.to_string()).collect();
            steps.push(step(format!("s{n}"), PHASES[phase], format!("h{host}"), needs));
        }
        steps
    })
}

/// What happened during one simulated run.
#[derive(Debug)]
struct Course {
    /// The index of each step that started (`true`) or ended (`false`), in order.
    trace: Vec<(usize, bool)>,
    ends: BTreeMap<usize, End>,
    skips: BTreeMap<usize, String>,
}

fn drive(steps: &[Step], concurrency: usize, choices: &[(u16, bool)], stop_at: Option<usize>) -> Course {
    let mut schedule = Schedule::new(steps, concurrency).unwrap();
    let mut course = Course { trace: Vec::new(), ends: BTreeMap::new(), skips: BTreeMap::new() };
    let mut running = Vec::new();
    let mut choices = choices.iter().cycle();
    let mut turns = 0;
    loop {
        if stop_at == Some(turns) {
            course.skips.extend(schedule.stop("stop").into_iter().map(|s| (s.index, s.why)));
        }
        turns += 1;
        while let Some(index) = schedule.start_next() {
            course.trace.push((index, true));
            running.push(index);
        }
        if running.is_empty() {
            break;
        }
        let (pick, fails) = choices.next().copied().unwrap_or((0, false));
        let index = running.remove(usize::from(pick) % running.len());
        let end = if fails { End::Failed } else { End::Succeeded };
        course.trace.push((index, false));
        course.ends.insert(index, end);
        course.skips.extend(schedule.end(index, end).into_iter().map(|s| (s.index, s.why)));
    }
    assert_eq!(schedule.is_done(), course.ends.len() + course.skips.len() == steps.len());
    course
}

fn check(steps: &[Step], concurrency: usize, course: &Course) -> Outcome {
    for index in 0..steps.len() {
        let (ended, skipped) = (course.ends.contains_key(&index), course.skips.contains_key(&index));
        prop_assert!(ended != skipped, "step {index} must either end or be skipped, and not both");
    }
    prop_assert!(course.skips.values().all(|why| !why.is_empty()));
    let position = |id: &str| steps.iter().position(|s| s.id == id);
    let mut running: Vec<usize> = Vec::new();
    let mut succeeded: BTreeSet<usize> = BTreeSet::new();
    let mut first_failed: Option<PhaseId> = None;
    for &(index, started) in &course.trace {
        let step = &steps[index];
        if !started {
            running.retain(|&r| r != index);
            match course.ends[&index] {
                End::Succeeded => {
                    succeeded.insert(index);
                }
                End::Failed | End::Left => first_failed = Some(first_failed.map_or(step.phase, |p| p.min(step.phase))),
            }
            continue;
        }
        for need in &step.needs {
            prop_assert!(succeeded.contains(&position(need).unwrap()), "{} started before its need {need}", step.id);
        }
        if spec(step.phase).after_images {
            let images = (0..steps.len()).filter(|&i| steps[i].phase == PhaseId::Images);
            prop_assert!(images.into_iter().all(|i| succeeded.contains(&i)), "{} started without all images", step.id);
        }
        if let Some(phase) = first_failed {
            prop_assert!(step.phase <= phase, "{} started after a failure in {}", step.id, phase.as_str());
        }
        let upload = |i: usize| matches!(steps[i].action, Action::PutBlob(_));
        for earlier in (0..index).filter(|&i| steps[i].host == step.host && !(upload(i) && upload(index))) {
            prop_assert!(succeeded.contains(&earlier), "{} overtook {} on its host", step.id, steps[earlier].id);
        }
        if spec(step.phase).concurrency == Limit::InOrder {
            for earlier in (0..index).filter(|&i| steps[i].phase == step.phase) {
                prop_assert!(succeeded.contains(&earlier), "{} overtook {} in its phase", step.id, steps[earlier].id);
            }
        }
        running.push(index);
        prop_assert!(running.len() <= concurrency);
        let beside = running.iter().filter(|&&r| steps[r].host == step.host).count();
        let limit = if upload(index) { UPLOADS_PER_HOST } else { 1 };
        prop_assert!(beside <= limit);
    }
    Ok(())
}

proptest! {
    #[test]
    fn every_step_runs_when_no_step_fails(
        steps in plans(), concurrency in 1..6usize, picks in prop::collection::vec(any::<u16>(), 1..40),
    ) {
        let choices: Vec<_> = picks.into_iter().map(|p| (p, false)).collect();
        let course = drive(&steps, concurrency, &choices, None);
        prop_assert_eq!(course.ends.len(), steps.len());
        check(&steps, concurrency, &course)?;
    }

    #[test]
    fn every_step_ends_or_is_skipped_when_steps_fail(
        steps in plans(), concurrency in 1..6usize,
        choices in prop::collection::vec((any::<u16>(), prop::bool::weighted(0.15)), 1..40),
    ) {
        check(&steps, concurrency, &drive(&steps, concurrency, &choices, None))?;
    }

    #[test]
    fn every_step_ends_or_is_skipped_after_a_stop_at_any_time(
        steps in plans(), concurrency in 1..6usize, stop_at in 0..40usize,
        choices in prop::collection::vec((any::<u16>(), prop::bool::weighted(0.1)), 1..40),
    ) {
        check(&steps, concurrency, &drive(&steps, concurrency, &choices, Some(stop_at)))?;
    }

    #[test]
    fn step_failure_does_not_affect_other_hosts_in_the_same_phase(hosts in 2..6usize, each in 1..5usize) {
        let steps: Vec<Step> = (0..hosts)
            .flat_map(|h| (0..each).map(move |n| step(format!("{h}/{n}"), PhaseId::Runtime, format!("h{h}"), vec![])))
            .collect();
        // Only the first step that ends fails.
        let mut choices = vec![(0, false); hosts * each];
        choices[0].1 = true;
        let course = drive(&steps, hosts, &choices, None);
        prop_assert_eq!(course.ends.len(), (hosts - 1) * each + 1);
        check(&steps, hosts, &course)?;
    }

    /// With any `needs`, also of later steps, the plan is refused or every step ends.
    #[test]
    fn plan_with_arbitrary_dependencies_is_refused_or_completes(
        raw in prop::collection::vec((0..PHASES.len(), 0..3usize, prop::collection::vec(0..12usize, 0..2)), 0..12),
    ) {
        let total = raw.len();
        let steps: Vec<Step> = raw.into_iter().enumerate().map(|(n, (phase, host, needs))| {
            let needs = needs.into_iter().filter(|&k| k < total).map(|k| format!("s{k}")).collect();
            step(format!("s{n}"), PHASES[phase], format!("h{host}"), needs)
        }).collect();
        if Schedule::new(&steps, 3).is_ok() {
            prop_assert_eq!(drive(&steps, 3, &[], None).ends.len(), total);
        }
    }
}

#[test]
fn plan_with_duplicate_steps_or_unresolvable_dependencies_is_refused() {
    let one = |id: &str, needs: &[&str]| {
        step(id.into(), PhaseId::Prepare, id.into(), needs.iter().map(|&n| n.to_owned()).collect())
    };
    for (steps, says) in [
        (vec![one("a", &[]), one("a", &[])], "two steps named `a`"),
        (vec![one("a", &["b"])], "needs `b`, which is not in the plan"),
        (vec![one("a", &["b"]), one("b", &["a"])], "wait for one another: a, b"),
    ] {
        let error = Schedule::new(&steps, 1).unwrap_err();
        assert_eq!(error.kind(), crate::core::error::Kind::Invalid);
        assert!(error.to_string().contains(says), "{error}");
    }
}

#[test]
fn host_runs_two_uploads_at_once_and_the_next_step_waits_for_all_uploads() {
    let mut steps: Vec<Step> =
        (0..3).map(|n| step(format!("blob{n}"), PhaseId::Distribute, "h".into(), vec![])).collect();
    steps.push(step("after".into(), PhaseId::Runtime, "h".into(), vec![]));
    let mut schedule = Schedule::new(&steps, 10).unwrap();
    assert_eq!((schedule.start_next(), schedule.start_next(), schedule.start_next()), (Some(0), Some(1), None));
    schedule.end(1, End::Succeeded);
    assert_eq!((schedule.start_next(), schedule.start_next()), (Some(2), None));
    schedule.end(0, End::Succeeded);
    assert_eq!(schedule.start_next(), None);
    schedule.end(2, End::Succeeded);
    assert_eq!(schedule.start_next(), Some(3));
}

/// An upload, an image and kubeadm on each of three control planes and a worker.
fn installation(is_new: bool) -> Vec<Step> {
    let hosts = ["cp1", "cp2", "cp3", "w1"];
    let of = |phase: PhaseId, host: &str| step(format!("{}/{host}", phase.as_str()), phase, host.into(), vec![]);
    let mut steps: Vec<Step> = [PhaseId::Distribute, PhaseId::Images]
        .into_iter()
        .flat_map(|phase| hosts.map(|host| of(phase, host)))
        .collect();
    let phases = [PhaseId::Init, PhaseId::JoinControlPlane, PhaseId::JoinControlPlane, PhaseId::JoinWorker];
    for (host, phase) in hosts.into_iter().zip(phases).skip(usize::from(!is_new)) {
        let mut action = serde_json::json!({
            "do": "kubeadm-init", "node": host, "cluster": "c", "stacked": true, "config": "", "skip_phases": [],
            "ignore_preflight_errors": [],
        });
        if phase != PhaseId::Init {
            action["do"] = "kubeadm-join".into();
            (action["control_plane"], action["join_hosts"]) = ((host != "w1").into(), serde_json::json!([]));
        }
        let needs = steps.last().filter(|before| before.phase > PhaseId::Images).map(|before| before.id.clone());
        steps.push(Step { action: serde_json::from_value(action).unwrap(), ..of(phase, host) }.after(needs));
    }
    steps
}

/// Ends these steps, and returns all that may start then.
fn started_after(schedule: &mut Schedule, steps: &[Step], ended: &[&str]) -> String {
    for id in ended {
        schedule.end(steps.iter().position(|step| step.id == *id).unwrap(), End::Succeeded);
    }
    std::iter::from_fn(|| schedule.start_next()).map(|index| steps[index].id.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn control_planes_of_a_new_cluster_start_before_a_worker_is_prepared_when_steps_are_limited() {
    let steps = installation(true);
    let mut schedule = Schedule::new(&steps, 3).unwrap();
    for (ended, started) in [
        (&[][..], "distribute/cp1 distribute/cp2 distribute/cp3"),
        (&["distribute/cp1", "distribute/cp2"], "images/cp1 images/cp2"),
        (&["images/cp1"], "init/cp1"),
        (&["init/cp1"], "distribute/w1"),
        (&["images/cp2"], "join-control-plane/cp2"),
        (&["join-control-plane/cp2", "distribute/cp3"], "images/cp3"),
        (&["images/cp3"], "join-control-plane/cp3"),
        (&["join-control-plane/cp3", "distribute/w1"], "images/w1"),
        (&["images/w1"], "join-worker/w1"),
    ] {
        assert_eq!(started_after(&mut schedule, &steps, ended), started, "after {ended:?}");
    }
}

#[test]
fn no_host_joins_a_running_cluster_before_all_have_their_images() {
    let steps = installation(false);
    let mut schedule = Schedule::new(&steps, 10).unwrap();
    let uploads = ["distribute/cp1", "distribute/cp2", "distribute/cp3", "distribute/w1"];
    assert_eq!(started_after(&mut schedule, &steps, &[]), uploads.join(" "));
    started_after(&mut schedule, &steps, &uploads);
    assert_eq!(started_after(&mut schedule, &steps, &["images/cp1", "images/cp2", "images/cp3"]), "");
    assert_eq!(started_after(&mut schedule, &steps, &["images/w1"]), "join-control-plane/cp2");
}

#[test]
fn batch_ends_before_a_step_that_waits_for_another_host() {
    let file = |id: &str, host: &str, needs: &[&str]| Step {
        action: Action::WriteFile(action::WriteFile { path: id.into(), content: String::new(), mode: 0o644 }),
        ..step(id.into(), PhaseId::Runtime, host.into(), needs.iter().map(|&need| need.to_owned()).collect())
    };
    let steps = [file("a1", "a", &[]), file("a2", "a", &["a1"]), file("b1", "b", &[]), file("a3", "a", &["b1"])];
    let mut schedule = Schedule::new(&steps, 2).unwrap();
    assert_eq!(
        (schedule.start_next(), schedule.start_in_batch(0), schedule.start_in_batch(1)),
        (Some(0), Some(1), None)
    );
    assert_eq!(started_after(&mut schedule, &steps, &[]), "b1");
    assert_eq!(started_after(&mut schedule, &steps, &["a1", "a2"]), "");
    assert_eq!(started_after(&mut schedule, &steps, &["b1"]), "a3");
}
