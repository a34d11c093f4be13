//! The sequence of commands that only test a cluster: lease and journal, and no plan to approve.

use super::recorder::Recorder;
use crate::cluster::facts::{Facts, Rebuild};
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::Inventory;
use crate::ops::{Env, Hosts};

/// Enters the lease on the hosts, and runs `work` with a journal unless `may_start` refuses.
pub(in crate::ops) async fn exercise<T>(
    (env, inv, hosts): (&Env, &Inventory, &Hosts),
    (command, mut lease): (&'static str, Lease),
    may_start: impl Future<Output = Result<()>>,
    work: impl AsyncFnOnce(&Recorder<'_>) -> Result<T>,
) -> Result<T> {
    env.enter(&mut lease, inv, hosts).await?;
    let recorded = async {
        may_start.await?;
        let recorder = Recorder::begin(env, inv, command, None)?;
        let result = work(&recorder).await;
        recorder.end(result).await
    };
    let result = recorded.await;
    lease.leave().await;
    result
}

/// Errors (`Refused`): a restore or a recovery has started and not ended.
pub(in crate::ops) fn refuse_restoring(facts: &Facts) -> Result<()> {
    let marked = facts.hosts.iter().filter(|(_, host)| host.state.restoring);
    marked.max_by_key(|(_, host)| host.state.recovering).map_or(Ok(()), |(name, host)| {
        let rebuild = if host.state.recovering { Rebuild::Recovery } else { Rebuild::Restore };
        Err(Error::refused(rebuild.unfinished()).on(name).hint(rebuild.remedy()))
    })
}
