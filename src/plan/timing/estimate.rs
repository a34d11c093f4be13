//! Adds up the durations of steps. Pure.

use std::collections::HashMap;

use super::durations::Durations;
use super::model::{Estimate, WaveEstimate};
use super::segments::{Segment, segments};
use crate::core::span::Span;
use crate::core::{Limit, PhaseId, spec};
use crate::plan::model::{Plan, Step};

/// Estimates plans for one cluster.
#[derive(Debug, Clone, Default)]
pub struct Estimator {
    pub durations: Durations,
    /// How many steps may run at the same time.
    pub concurrency: usize,
}

impl Estimator {
    /// The estimate for all stages of the plan. `None` when it has no steps.
    #[must_use]
    pub fn estimate(&self, plan: &Plan) -> Option<Estimate> {
        let mut timed = self.timed(&plan.steps);
        timed.extend(self.timed(&plan.later));

        let steps = plan.steps.len() + plan.later.len();
        let from_journals = plan.steps.iter().chain(&plan.later).filter(|step| self.durations.has_record(step)).count();
        let total = timed.iter().map(|(_, duration)| *duration).sum();

        let turns = timed.into_iter().filter(|(segment, _)| segment.is_turn());
        let waves = turns.map(|(segment, duration)| WaveEstimate {
            phase: segment.phase,
            hosts: segment.hosts.into_iter().collect(),
            duration,
        });
        (steps > 0).then(|| Estimate { total, steps, from_journals, waves: waves.collect() })
    }

    /// The segments of these steps, each with its duration.
    #[must_use]
    pub fn timed(&self, steps: &[Step]) -> Vec<(Segment, Span)> {
        let with_duration = |segment: Segment| {
            let duration = self.duration(&steps[segment.steps.clone()]);
            (segment, duration)
        };
        segments(steps).into_iter().map(with_duration).collect()
    }

    fn duration(&self, steps: &[Step]) -> Span {
        let (least, most): (Vec<f64>, Vec<f64>) =
            steps.iter().map(|step| self.durations.seconds(step)).map(|range| (range.start, range.end)).unzip();

        Span { least_s: self.length(steps, &least) as u64, most_s: self.length(steps, &most).ceil() as u64 }
    }

    /// The longest chain of steps that wait for each other, unless the concurrency makes them take longer.
    fn length(&self, steps: &[Step], seconds: &[f64]) -> f64 {
        let mut end_of_step: HashMap<&str, f64> = HashMap::new();
        let mut end_of_host: HashMap<&str, f64> = HashMap::new();
        let mut end_of_phase: HashMap<PhaseId, f64> = HashMap::new();

        for (step, seconds) in steps.iter().zip(seconds) {
            let needs = step.needs.iter().filter_map(|need| end_of_step.get(need.as_str()));
            let in_phase = end_of_phase.get(&step.phase).filter(|_| spec(step.phase).concurrency == Limit::InOrder);
            let start = needs.chain(end_of_host.get(step.host.as_str())).chain(in_phase).copied().fold(0.0, f64::max);

            end_of_step.insert(&step.id, start + seconds);
            end_of_host.insert(&step.host, start + seconds);
            end_of_phase.insert(step.phase, start + seconds);
        }

        let shared = seconds.iter().sum::<f64>() / self.concurrency.max(1) as f64;
        end_of_host.into_values().fold(shared, f64::max)
    }
}
