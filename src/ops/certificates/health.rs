//! Checks whether control planes are healthy before certificates change.

use crate::action::execute::Context;
use crate::action::{Spec as _, WaitControlPlane, WaitEtcdMembers};
use crate::core::error::{Error, Kind, Result};
use crate::inventory::EtcdMode;

/// How long a control plane may take to become healthy before the first certificate is renewed, in seconds.
const BEGIN_S: u64 = 60;

/// Checks that all control planes and their etcd are healthy.
///
/// Errors: `Refused` when one of them is not.
pub(super) async fn all_are_healthy(ctx: &Context) -> Result<()> {
    let planes = ctx.inventory.control_planes();
    let timeout_s = ctx.inventory.verify.timeout_s.min(BEGIN_S);
    let etcd = WaitEtcdMembers { members: planes.iter().map(|n| n.name.clone()).collect(), timeout_s };
    for node in &planes {
        // A killed run may have restarted a component that the kubelet starts again only after a delay, so this waits.
        let mut result = WaitControlPlane::of(node, timeout_s).execute(ctx, &node.name, &|_| {}).await;
        if result.is_ok() && ctx.inventory.etcd.mode == EtcdMode::Stacked {
            result = etcd.execute(ctx, &node.name, &|_| {}).await;
        }
        match result {
            Err(error) if error.kind() == Kind::Unreachable => return Err(error),
            Err(error) => return Err(not_healthy(&node.name).source(error)),
            Ok(()) => {}
        }
    }
    Ok(())
}

/// The error for a control plane that is not healthy for another reason than its certificates.
pub(super) fn not_healthy(host: &str) -> Error {
    Error::refused("the control plane or its etcd is not healthy; no certificate of a control plane was renewed")
        .on(host)
        .hint("repair it first: a restart is safe only when all are healthy; see `provision status`")
}
