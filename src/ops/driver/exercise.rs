//! The sequence of commands that only test a cluster: lease and journal, and no plan to approve.

use super::recorder::Recorder;
use crate::cluster::facts::Facts;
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

/// Errors (`Refused`): a restore has started and not ended.
pub(in crate::ops) fn refuse_restoring(facts: &Facts) -> Result<()> {
    facts.hosts.iter().find(|(_, host)| host.state.restoring).map_or(Ok(()), |(name, _)| {
        Err(Error::refused("a restore of etcd has not ended")
            .on(name)
            .hint("run `provision etcd restore` to its end, then run this command again"))
    })
}
