//! The checks before a key of all API servers is rotated.

use crate::action::WaitControlPlane;
use crate::action::execute::{Context, becomes_healthy};
use crate::cluster::facts::Facts;
use crate::cluster::rotation::{continue_with, unfinished};
use crate::cluster::state::plain_version;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;

/// Refuses a cluster whose control planes are not exactly those of the inventory, in its version, or that has
/// another unfinished rotation than `rotation`.
pub(in crate::ops::certificates) fn refuse_others(inv: &Inventory, facts: &Facts, rotation: &str) -> Result<()> {
    let planes = inv.control_planes();
    let version = inv.version_name();
    for plane in &planes {
        let host = facts.hosts.get(&plane.name);
        let state = host.map(|h| &h.state);
        if state.and_then(|s| s.claim.as_ref()) != Some(&inv.cluster.name) || !state.is_some_and(|s| s.kubelet_conf) {
            return Err(Error::refused(format!("the host is not a control plane of cluster {}", inv.cluster.name))
                .on(&plane.name)
                .hint("every API server must get the new key: run `provision apply`, or remove the host from the inventory"));
        }
        if let Some(other) = state.and_then(|s| s.rotation.as_deref()).filter(|name| *name != rotation) {
            return Err(Error::refused(unfinished(other))
                .on(&plane.name)
                .hint(format!("continue it with `{}`", continue_with(other))));
        }
        let other = |found: &String| found != plain_version(&version);
        if host.is_some_and(|h| h.upgrade.components.values().any(other)) {
            return Err(Error::refused(format!(
                "the control plane does not run Kubernetes {version} of the inventory"
            ))
            .on(&plane.name)
            .hint("complete the upgrade with `provision apply` first"));
        }
    }
    let objects = facts.nodes.require()?.iter().filter(|node| node.is_control_plane());
    let unknown: Vec<&str> =
        objects.map(|node| node.name.as_str()).filter(|name| planes.iter().all(|p| p.name != *name)).collect();
    if !unknown.is_empty() {
        let why = format!("control planes of the cluster that are not in the inventory: {}", unknown.join(", "));
        return Err(Error::refused(why).hint(
            "every API server must get the new key: add the host to the inventory, or run `provision node remove NAME`",
        ));
    }
    Ok(())
}

/// Refuses a cluster with a control plane that is not healthy and does not become healthy soon. After an interrupted
/// rotation, one of them may still be restarting.
pub(super) async fn refuse_unhealthy(ctx: &Context) -> Result<()> {
    for plane in ctx.inventory.control_planes() {
        if !becomes_healthy(ctx, &WaitControlPlane::of(&plane, 0)).await? {
            return Err(Error::refused("the control plane is not healthy; nothing was changed")
                .on(plane.name)
                .hint("repair it first: `provision status` shows more"));
        }
    }
    Ok(())
}
