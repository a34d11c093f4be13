//! How long each step takes: as in the journals of the cluster, or else by default. Pure.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use super::defaults;
use crate::action::Action;
use crate::core::{Event, Outcome, PhaseId};
use crate::plan::model::Step;

/// A step is expected to take between these multiples of its recorded time.
const FASTER: f64 = 0.75;
const SLOWER: f64 = 1.25;
/// How many times of like steps on other hosts count.
const SAMPLES: usize = 25;
/// A journal is a file that anybody may have edited.
const LONGEST_S: f64 = 7.0 * 24.0 * 3600.0;

/// Steps that do the same on different hosts, and in different runs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Like {
    phase: String,
    what: String,
    /// A change that was not needed took no time, whereas a wait never changes anything.
    is_change: bool,
}

impl Like {
    /// The host in the id of a step, and the kind of that step.
    fn of(id: &str, is_change: bool) -> Option<(&str, Self)> {
        let (phase, rest) = id.split_once('/')?;
        let (host, what) = rest.split_once('/')?;

        // The tags of images and the numbers of waves differ from run to run.
        let what = match what.rsplit_once([':', '-']) {
            Some((name, _)) if phase == PhaseId::Images.as_str() => what.split(':').next().unwrap_or(name),
            Some((name @ ("gate" | "wave"), number)) if number.parse::<usize>().is_ok() => name,
            _ => what,
        };
        Some((host, Self { phase: phase.to_owned(), what: what.to_owned(), is_change }))
    }
}

#[derive(Debug, Clone, Default)]
struct Samples {
    /// The newest time on each host.
    by_host: HashMap<String, f64>,
    /// The newest times on any host.
    newest: Vec<f64>,
}

impl Samples {
    fn median(&self) -> Option<f64> {
        let mut sorted = self.newest.clone();
        sorted.sort_by(f64::total_cmp);
        sorted.get(sorted.len() / 2).copied()
    }
}

/// What is known about the speed of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Durations {
    samples: HashMap<Like, Samples>,
    /// By node, how long its drain is expected to wait for a Job, or for the probes of a new pod.
    pub expected_s: BTreeMap<String, u64>,
}

impl Durations {
    /// Records the end of a step. The events of newer runs must come first.
    pub fn record(&mut self, event: &Event) {
        let Event::StepEnded { step, outcome: outcome @ (Outcome::Changed | Outcome::Unchanged), seconds, .. } = event
        else {
            return;
        };
        let Some((host, like)) = Like::of(step, *outcome == Outcome::Changed) else { return };
        let seconds = seconds.clamp(0.0, LONGEST_S);

        let samples = self.samples.entry(like).or_default();
        samples.by_host.entry(host.to_owned()).or_insert(seconds);
        if samples.newest.len() < SAMPLES {
            samples.newest.push(seconds);
        }
    }

    /// Whether a journal has the time of this step, or of one like it.
    #[must_use]
    pub fn has_record(&self, step: &Step) -> bool {
        self.samples_of(step).is_some()
    }

    /// The seconds that the step is expected to take.
    #[must_use]
    pub fn seconds(&self, step: &Step) -> Range<f64> {
        let samples = self.samples_of(step);
        let on_this_host = samples.and_then(|samples| samples.by_host.get(&step.host).copied());
        let wait = defaults::fixed_wait_s(&step.action);

        let range = match on_this_host.or_else(|| samples?.median()) {
            Some(recorded) => (recorded * FASTER).max(wait)..recorded.max(wait) * SLOWER,
            None => defaults::seconds(&step.action),
        };

        // A journal says nothing about the pods that the node has now.
        range.start..range.end.max(range.start + self.expected(step))
    }

    /// The time of a blob depends on its size, and files are written in batches whose steps all record the whole time.
    fn samples_of(&self, step: &Step) -> Option<&Samples> {
        if step.action.is_upload() || step.action.written_file().is_some() {
            return None;
        }
        self.samples.get(&Like::of(&step.id, step.action.is_change())?.1)
    }

    fn expected(&self, step: &Step) -> f64 {
        let node = match &step.action {
            Action::Drain(drain) => &drain.node,
            Action::Evacuate(evacuate) => &evacuate.node,
            _ => return 0.0,
        };
        self.expected_s.get(node).map_or(0.0, |seconds| (*seconds as f64).min(LONGEST_S))
    }
}
