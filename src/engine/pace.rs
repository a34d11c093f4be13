//! Decides whether the next segment of a plan begins: the window may end, or the operator may want to hold.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use crate::core::error::{Error, Kind, PAUSED, Result};
use crate::core::ranges::compress;
use crate::core::span::{Span, duration_words};
use crate::core::{Event, PhaseId, Turns};
use crate::plan::{Estimator, Plan, Segment, phase_name};

/// Where a run ends, so that the operator can check the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Hold {
    /// Before the first wave of workers
    ControlPlanes,
    /// After the first wave of workers that this run changes
    Canary,
}

/// What limits the plans of one operation. Clones share what has happened. The default limits nothing.
#[derive(Debug, Clone, Default)]
pub struct Pace {
    /// Without it, the time that is left is not reported.
    pub estimator: Option<Arc<Estimator>>,
    /// The end of the window.
    pub deadline: Option<Instant>,
    pub hold: Option<Hold>,
    pub workers: BTreeSet<String>,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    /// The nodes that an earlier run has left in their turn.
    interrupted: BTreeSet<String>,
    has_changed_workers: bool,
}

impl Pace {
    /// The turns of these nodes have begun in an earlier run. They end in spite of the window.
    pub fn completes(&self, nodes: BTreeSet<String>) {
        self.shared().interrupted = nodes;
    }

    /// Whether [`Self::hold`] can take effect in this segment.
    #[must_use]
    pub fn is_wave_of_workers(&self, segment: &Segment) -> bool {
        segment.phase.turns() == Turns::Checked && segment.hosts.iter().any(|host| self.workers.contains(host))
    }

    /// Checks that the plan is expected to end within the window, or else its first turn if it `may_pause`.
    ///
    /// Errors (`Paused`): it is not.
    pub fn check_start(&self, plan: &Plan, may_pause: bool) -> Result<()> {
        let pacer = Pacer::new(self, plan);
        let first = pacer.segments.iter().position(|(segment, _)| segment.may_wait).filter(|_| may_pause);

        let (what, needed) = match first {
            Some(first) if self.continues_turn(&pacer.segments[first].0) => return Ok(()),
            Some(first) => ("the first turn of the change", pacer.duration(0..pacer.next_stop(first))),
            None => ("the change", pacer.left[0]),
        };
        let Some(reason) = self.beyond_window(what, needed.most_s) else { return Ok(()) };

        let error = Error::new(Kind::Paused, format!("{reason}; nothing was changed")).hint(NEXT_WINDOW);
        let sends_bundle = plan.steps.iter().any(|step| step.action.is_upload());
        Err(if sends_bundle { error.hint("--prepare sends the bundle before the window") } else { error })
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn continues_turn(&self, segment: &Segment) -> bool {
        !segment.hosts.is_disjoint(&self.shared().interrupted)
    }

    fn beyond_window(&self, what: &str, needed_s: u64) -> Option<String> {
        let left_s = self.deadline?.saturating_duration_since(Instant::now()).as_secs();
        if left_s == 0 {
            return Some("the window has ended".to_owned());
        }

        let (left, needed) = (duration_words(left_s), duration_words(needed_s));
        (needed_s > left_s).then(|| format!("the window ends in {left}, and {what} may take {needed}"))
    }

    fn held_before(&self, segment: &Segment) -> Option<&'static str> {
        match self.hold? {
            Hold::ControlPlanes => self.is_wave_of_workers(segment).then_some("the run holds after the control planes"),
            Hold::Canary => self.shared().has_changed_workers.then_some("the run holds after the canary"),
        }
    }
}

const NEXT_WINDOW: &str = "in the next window, run the same command with the --window-end of that window";
const WITHOUT_HOLD: &str = "check the cluster, then run the same command without --hold-after";

/// Why a run ends before a segment.
pub(super) struct Pause {
    /// The place of the first step that does not run.
    pub first_step: usize,
    pub error: Error,
}

/// The pace of one plan. A segment is named by its place among the segments, and a step by its place in the plan.
pub(super) struct Pacer {
    pace: Pace,
    segments: Vec<(Segment, Span)>,
    /// For each segment, its duration with all that follows it. The last entry has only the later stages.
    left: Vec<Span>,
    has_later_stages: bool,
    phase_names: BTreeMap<PhaseId, &'static str>,
    has_begun: Vec<bool>,
    /// The hosts that this run has begun to change in their present turn, or an earlier run has.
    in_turn: BTreeSet<String>,
    last_turn: Option<(usize, Instant)>,
    /// By phase, how many times longer than their estimate turns have taken.
    overrun: BTreeMap<PhaseId, f64>,
}

impl Pacer {
    pub(super) fn new(pace: &Pace, plan: &Plan) -> Self {
        let (segments, later) = match &pace.estimator {
            Some(estimator) => (estimator.timed(&plan.steps), estimator.timed(&plan.later)),
            None => {
                (crate::plan::segments(&plan.steps).into_iter().map(|one| (one, Span::default())).collect(), vec![])
            }
        };

        let mut left = vec![later.iter().map(|(_, duration)| *duration).sum::<Span>(); segments.len() + 1];
        for (place, (_, duration)) in segments.iter().enumerate().rev() {
            left[place] = *duration + left[place + 1];
        }

        let phases: BTreeSet<PhaseId> = segments.iter().map(|(segment, _)| segment.phase).collect();
        Self {
            pace: pace.clone(),
            has_begun: vec![false; segments.len()],
            has_later_stages: !plan.later.is_empty(),
            phase_names: phases.into_iter().map(|phase| (phase, phase_name(&plan.steps, phase))).collect(),
            segments,
            left,
            in_turn: BTreeSet::new(),
            last_turn: None,
            overrun: BTreeMap::new(),
        }
    }

    /// Lets a step start. The first step of a turn returns the event with the time that is left.
    pub(super) fn admit(&mut self, step: usize) -> Result<Option<Event>, Pause> {
        let place = self.segment_of(step);
        if self.has_begun[place] {
            return Ok(None);
        }

        self.end_last_turn();
        if let Some(error) = self.reason_to_wait(place) {
            return Err(Pause { first_step: self.segments[place].0.steps.start, error });
        }

        self.has_begun[place] = true;
        Ok(self.segments[place].0.is_turn().then(|| self.begin_turn(place)).flatten())
    }

    /// Whether the step belongs to a turn that has begun.
    pub(super) fn is_in_turn(&self, step: usize) -> bool {
        let place = self.segment_of(step);
        self.has_begun[place] && self.segments[place].0.is_turn()
    }

    /// Records that a step changes its host. Returns whether it is the first change in the turn of that host.
    pub(super) fn begins_to_change(&mut self, step: usize, host: &str) -> bool {
        self.segments[self.segment_of(step)].0.hosts.contains(host) && self.in_turn.insert(host.to_owned())
    }

    fn segment_of(&self, step: usize) -> usize {
        self.segments.partition_point(|(segment, _)| segment.steps.end <= step)
    }

    /// The next segment after this one before which the run may end.
    fn next_stop(&self, place: usize) -> usize {
        let following = self.segments.iter().skip(place + 1);
        place + 1 + following.take_while(|(segment, _)| !segment.may_wait).count()
    }

    fn duration(&self, places: std::ops::Range<usize>) -> Span {
        self.segments[places].iter().map(|(_, duration)| *duration).sum()
    }

    fn begin_turn(&mut self, place: usize) -> Option<Event> {
        let segment = &self.segments[place].0;
        let is_of_workers = self.pace.is_wave_of_workers(segment);

        let mut shared = self.pace.shared();
        shared.has_changed_workers |= is_of_workers;
        self.in_turn = segment.hosts.iter().filter(|host| shared.interrupted.remove(*host)).cloned().collect();
        self.last_turn = Some((place, Instant::now()));

        let left = Span { most_s: self.with_overrun(place, self.left[place].most_s), ..self.left[place] };
        self.pace.estimator.is_some().then(|| Event::TimeLeft { hosts: segment.hosts.iter().cloned().collect(), left })
    }

    fn end_last_turn(&mut self) {
        let Some((place, begun)) = self.last_turn.take() else { return };
        let (segment, expected) = &self.segments[place];

        let overrun = self.overrun.entry(segment.phase).or_insert(1.0);
        *overrun = overrun.max(begun.elapsed().as_secs_f64() / expected.most_s.max(1) as f64);
    }

    fn with_overrun(&self, place: usize, seconds: u64) -> u64 {
        let overrun = self.overrun.get(&self.segments[place].0.phase).copied().unwrap_or(1.0);
        (seconds as f64 * overrun) as u64
    }

    fn reason_to_wait(&self, place: usize) -> Option<Error> {
        let segment = &self.segments[place].0;
        if !segment.may_wait || self.pace.continues_turn(segment) {
            return None;
        }

        let (reason, hint) = match self.pace.held_before(segment) {
            Some(reason) => (reason.to_owned(), WITHOUT_HOLD),
            None => {
                let needed_s = self.with_overrun(place, self.duration(place..self.next_stop(place)).most_s);
                (self.pace.beyond_window(&name_of(segment), needed_s)?, NEXT_WINDOW)
            }
        };

        let message = format!("{PAUSED}{reason}\n  left, for {}: {}", self.left[place], self.rest(place));
        Some(Error::new(Kind::Paused, message).hint(hint))
    }

    /// The phases from this segment on, each with the hosts that have their turn in it.
    fn rest(&self, place: usize) -> String {
        let phases = self.segments[place..].chunk_by(|(one, _), (next, _)| one.phase == next.phase);
        let lines = phases.map(|segments| {
            let phase = self.phase_names[&segments[0].0.phase];
            let hosts: BTreeSet<&str> = segments.iter().flat_map(|(one, _)| &one.hosts).map(String::as_str).collect();
            if hosts.is_empty() { phase.to_owned() } else { format!("{phase} of {}", compress(hosts)) }
        });

        lines.chain(self.has_later_stages.then(|| "the later stages".to_owned())).collect::<Vec<_>>().join("; ")
    }
}

fn name_of(segment: &Segment) -> String {
    match segment.is_turn() {
        true => format!("the turn of {}", compress(segment.hosts.iter().map(String::as_str))),
        false => format!("the phase {}", segment.phase.as_str()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::{Action, Uncordon};
    use crate::plan::Step;

    #[test]
    fn what_is_left_of_an_interrupted_turn_is_not_called_an_upgrade() {
        let uncordon = Action::Uncordon(Uncordon { node: "w1".into(), through: "cp1".into(), ends: true });
        let plan = Plan::of("shop", vec![Step::new(PhaseId::UpgradeWorker, "w1", "uncordon", uncordon, "")]);

        let rest = Pacer::new(&Pace::default(), &plan).rest(0);
        assert!(rest.starts_with("finish-worker"), "{rest}");
    }
}
