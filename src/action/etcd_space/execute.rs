//! Compacts and defragments a member of etcd, and ends the alarm of a full quota.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::action::DefragmentEtcd;
use crate::action::execute::Context;
use crate::bundle::human;
use crate::cluster::state::ETCD_UNIT;
use crate::cluster::state::etcd::space::{Alarm, EtcdSpace, MemberSpace, client_url, member_hosts};
use crate::core::error::{Error, Result};
use crate::core::node_paths::{MANIFEST_DIR, UNIT_DIR};
use crate::host::Script;

/// Long enough for a slow disk to write 8 GiB, the limit of etcd.
const TIMEOUT: Duration = Duration::from_secs(600);
/// From this share of the quota in percent, the alarm would return with the next writes.
const FULL: u128 = 95;

async fn member(ctx: &Context, host: &str, url: &str) -> Result<(MemberSpace, BTreeSet<Alarm>)> {
    let answer = ctx.probe(host, EtcdSpace::probe(&[url.to_owned()])).await?;
    let mut space = EtcdSpace::read(&answer).map_err(|e| e.on(host))?;
    let own = space.members.remove(url).ok_or_else(|| {
        Error::failed("the member of etcd does not answer").on(host).hint("`provision status` shows its state")
    })?;
    Ok((own, space.alarms))
}

pub(super) async fn compact(ctx: &Context, host: &str, url: &str) -> Result<()> {
    let revision = member(ctx, host, url).await?.0.revision.to_string();
    ctx.script(host, Script::EtcdMaintain, &[url, "compact", &revision], TIMEOUT, "compact etcd").await.map(drop)
}

pub(super) async fn defragment(ctx: &Context, host: &str, action: &DefragmentEtcd) -> Result<()> {
    // The shell computes with signed numbers.
    let in_use = member(ctx, host, &action.url).await?.0.in_use.min(1 << 60).to_string();
    let args = [&action.url, "defrag", &action.dir, &in_use];
    let done = ctx.script(host, Script::EtcdMaintain, &args, TIMEOUT, "defragment etcd").await;
    done.map(drop)
        .map_err(|e| e.hint("no further member was defragmented; remove the cause, and run the command again"))
}

pub(super) async fn disarm(ctx: &Context, host: &str, url: &str) -> Result<()> {
    for node in member_hosts(&ctx.inventory) {
        let (own, alarms) = member(ctx, &node.name, &client_url(&node)).await?;
        // etcdctl ends all alarms at once.
        if let Some(other) = alarms.iter().find(|alarm| **alarm != Alarm::Nospace) {
            return Err(Error::refused(format!("etcd has the alarm {} too; no alarm was disarmed", other.name()))
                .hint("run the command again: it shows how to continue"));
        }
        let unknown = || Error::failed("failed to read the quota of etcd; the alarm was not disarmed").on(&node.name);
        let quota = own.quota.ok_or_else(unknown)?;
        if u128::from(own.size) * 100 >= u128::from(quota) * FULL {
            return Err(still_full(ctx, own.size, quota).on(node.name));
        }
    }
    ctx.script(host, Script::EtcdMaintain, &[url, "disarm"], TIMEOUT, "disarm the alarm of etcd").await.map(drop)
}

fn still_full(ctx: &Context, size: u64, quota: u64) -> Error {
    let (file, then) = match ctx.inventory.etcd.hosts.is_empty() {
        true => (format!("{MANIFEST_DIR}/etcd.yaml"), ""),
        false => (format!("{UNIT_DIR}/{ETCD_UNIT}"), " and restart the unit"),
    };
    let more = size.max(quota).saturating_mul(2);
    Error::failed(format!(
        "etcd still uses {} of its quota of {} after the defragmentation; the alarm was not disarmed",
        human(size),
        human(quota)
    ))
    .hint("delete objects that are not needed (the API accepts deletions), then run this command again")
    .hint(format!(
        "or raise the quota: on one member at a time, set --quota-backend-bytes={more} in {file}{then}; run this command again; then set quota-backend-bytes in [etcd] extra_args, and run `provision apply`"
    ))
}
