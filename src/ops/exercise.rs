//! The sequence of commands that only test a cluster: lease and journal, and no plan to approve.

use super::recorder::Recorder;
use super::{Env, Hosts};
use crate::core::error::Result;
use crate::engine::Lease;
use crate::inventory::Inventory;

/// Enters the lease on the hosts, and runs `work` with a journal unless `may_start` refuses.
pub(super) async fn exercise<T>(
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
