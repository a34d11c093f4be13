//! The estimate of a plan, as plans have it. Pure.

use serde::{Deserialize, Serialize};

use crate::core::PhaseId;
use crate::core::span::Span;

/// How long a plan takes. Journals and pods come and go, so a saved plan is not compared with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Estimate {
    pub total: Span,
    /// The number of steps of the plan.
    pub steps: usize,
    /// How many of them have their time from a journal. The others have a default.
    pub from_journals: usize,
    /// The turns of control planes and the waves of workers, in their order.
    pub waves: Vec<WaveEstimate>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaveEstimate {
    pub phase: PhaseId,
    pub hosts: Vec<String>,
    pub duration: Span,
}

impl Estimate {
    /// The total, and what it is based on.
    #[must_use]
    pub fn summary(&self) -> String {
        const DEFAULTS: &str = "from defaults and the periods that pods declare";
        let Self { total, steps, from_journals, .. } = self;

        match *from_journals {
            0 => format!("{total}, {DEFAULTS}"),
            all if all == *steps => format!("{total}, from the journals of this cluster"),
            some => {
                format!("{total}, for {some} of {steps} steps from the journals of this cluster, otherwise {DEFAULTS}")
            }
        }
    }
}
