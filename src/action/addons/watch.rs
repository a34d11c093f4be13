//! Shows what helm waits for, and ends the wait when a fault does not heal.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use tokio::time::Instant;

use crate::action::execute::context::Context;
use crate::action::{HelmRelease, Notes};
use crate::cluster::state::Workloads;
use crate::core::StepNote;
use crate::core::error::Result;
use crate::host::Script;

const PAUSE: Duration = Duration::from_secs(10);
/// How long a fault must last. Another pod of the release may still create a file that a container mounts.
const PATIENCE: Duration = Duration::from_secs(60);
/// The number of workloads in one message.
const SHOWN: usize = 3;

/// The observer of one run of helm.
pub(super) struct Watch<'a> {
    ctx: &'a Context,
    host: &'a str,
    action: &'a HelmRelease,
    /// The pods and workloads that had a fault before. This change may be their repair.
    before: Option<BTreeSet<String>>,
    /// The fault because of which the wait was ended.
    pub stopped: Option<String>,
}

impl<'a> Watch<'a> {
    /// Reads the state before helm starts. Without it, no wait is ended early.
    pub async fn begin(ctx: &'a Context, host: &'a str, action: &'a HelmRelease) -> Result<Self> {
        let state = Workloads::read(&ctx.probe(host, Workloads::probe(&action.namespace, &[])).await?).ok();
        let before = state.map(|state| state.lasting(&action.release).map(|(pod, _)| pod.clone()).collect());
        Ok(Self { ctx, host, action, before, stopped: None })
    }

    /// Probes the release until the future is dropped. helm decides the result, so a failed probe is only skipped.
    pub async fn run(&mut self, notes: Notes<'_>) -> Infallible {
        let HelmRelease { release, namespace, .. } = self.action;
        let (mut shown, mut since) = (Vec::new(), None);
        while self.stopped.is_none() {
            tokio::time::sleep(PAUSE).await;
            let answer = self.ctx.probe(self.host, Workloads::probe(namespace, &[])).await;
            let Ok(state) = answer.and_then(|answer| Workloads::read(&answer)) else { continue };
            let now: Vec<String> = state.problems(release).into_iter().take(SHOWN).map(|(_, words)| words).collect();
            for words in now.iter().filter(|words| !shown.contains(*words)) {
                notes(StepNote::Text(format!("waiting: {words}")));
            }
            shown = now;
            let is_new = |pod: &String| self.before.as_ref().is_some_and(|before| !before.contains(pod));
            let Some(fault) =
                state.lasting(release).find(|(pod, _)| is_new(pod)).map(|(pod, why)| format!("{pod}: {why}"))
            else {
                since = None;
                continue;
            };
            // In another state helm rolls back already, and must complete that.
            let waits = matches!(state.status(release), Some("pending-install" | "pending-upgrade"));
            if since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE && waits {
                notes(StepNote::Text(format!("ending the wait, because this does not heal: {fault}")));
                self.stopped = Some(fault);
                let args = [release.as_str(), namespace];
                let stop = self.ctx.script(self.host, Script::StopRelease, &args, PAUSE * 3, "stop helm");
                if stop.await.is_err() {
                    self.stopped = None;
                }
            }
        }
        std::future::pending().await
    }
}
