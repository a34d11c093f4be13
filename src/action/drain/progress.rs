//! A time limit that measures the lack of progress.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::action::Notes;
use crate::action::execute::cluster::UPGRADE_PAUSE;
use crate::core::StepNote;

pub(super) struct Progress {
    limit_s: u64,
    /// What pods have declared since the last progress.
    extra_s: u64,
    since: Instant,
    /// A state counts as progress only once, so that a pod which flaps does not prolong the wait for ever.
    states: BTreeSet<String>,
    reported: String,
}

impl Progress {
    pub(super) fn new(limit_s: u64) -> Self {
        Self { limit_s, extra_s: 0, since: Instant::now(), states: BTreeSet::new(), reported: String::new() }
    }

    /// Starts the time again if the state is new, and returns whether it is.
    pub(super) fn reach(&mut self, state: String) -> bool {
        let is_new = self.states.insert(state);
        if is_new {
            self.since = Instant::now();
            self.extra_s = 0;
        }
        is_new
    }

    /// Extends the limit until the next progress.
    pub(super) fn allow(&mut self, extra_s: u64) {
        self.extra_s = self.extra_s.max(extra_s);
    }

    pub(super) fn limit_s(&self) -> u64 {
        self.limit_s.saturating_add(self.extra_s)
    }

    pub(super) fn is_over(&self) -> bool {
        self.since.elapsed() >= Duration::from_secs(self.limit_s())
    }

    /// Reports a new reason for the wait, and pauses until the next attempt.
    pub(super) async fn pause(&mut self, limit_s: u64, reason: String, notes: Notes<'_>) {
        if reason != self.reported {
            notes(StepNote::Text(format!("waiting up to {limit_s} s: {reason}")));
            self.reported = reason;
        }
        tokio::time::sleep(UPGRADE_PAUSE).await;
    }
}
