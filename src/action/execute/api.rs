//! Writes to the API, and waits for a state of the cluster.

use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::cluster::UPGRADE_PAUSE;
use super::context::Context;
use crate::action::Notes;
use crate::cluster::api::{Api, ApiPath};
use crate::core::StepNote;
use crate::core::error::{Kind, Result};
use crate::host::{Command, Script};

/// How long the API may be away after the restart of a control plane, in seconds.
const ANSWER_S: u64 = 60;

impl Context {
    /// The API as this control plane reaches it.
    pub(crate) fn api(&self, through: &str) -> Result<Api<'_>> {
        Ok(Api(&**self.host(through)?))
    }

    /// Replaces an object, unless it has changed since it was read. The journal has the path and `attempted`, which
    /// completes "failed to", and never the object.
    pub(crate) async fn put(&self, through: &str, path: &ApiPath, object: &Value, attempted: &str) -> Result<()> {
        let command = Command::script(Script::ApiPut, &[&path.to_string(), attempted]).stdin(object.to_string());
        self.must(through, command, attempted).await.map(drop)
    }

    /// The wait for a request that the API misses while a control plane restarts.
    pub(crate) fn patiently(&self) -> Wait<'static> {
        Wait::seconds(self.inventory.verify.timeout_s.min(ANSWER_S))
    }
}

/// A time limit, which several conditions may share.
#[derive(Clone, Copy)]
pub(crate) struct Wait<'a> {
    /// `None`: the time counts from the first failure.
    begun: Option<Instant>,
    limit: Duration,
    notes: Option<Notes<'a>>,
}

impl<'a> Wait<'a> {
    pub(crate) fn seconds(limit_s: u64) -> Self {
        Self { begun: Some(Instant::now()), limit: Duration::from_secs(limit_s), notes: None }
    }

    /// The time counts from the first failure, so that an attempt which takes longer than the limit is repeated too.
    pub(crate) fn after_first_failure(self) -> Self {
        Self { begun: None, ..self }
    }

    /// The wait reports each new reason for which it continues.
    pub(crate) fn noting(self, notes: Notes<'a>) -> Self {
        Self { notes: Some(notes), ..self }
    }

    /// Repeats `attempt` until it succeeds.
    ///
    /// Errors: the last one at the time limit. A lost connection or lease ends the wait at once.
    pub(crate) async fn until<T, F: Future<Output = Result<T>>>(mut self, mut attempt: impl FnMut() -> F) -> Result<T> {
        let mut reported = String::new();
        loop {
            let result = attempt().await;
            let has_time = self.begun.get_or_insert_with(Instant::now).elapsed() < self.limit;
            let reason = match result {
                Err(error) if error.kind() == Kind::Failed && has_time => error.to_string(),
                ended => return ended,
            };

            if let Some(notes) = self.notes.filter(|_| reason != reported) {
                notes(StepNote::Text(format!("waiting up to {} s: {reason}", self.limit.as_secs())));
                reported = reason;
            }
            tokio::time::sleep(UPGRADE_PAUSE).await;
        }
    }
}
