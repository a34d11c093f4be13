//! The wait at the end of a turn until the node offers its devices again.
//!
//! A node is Ready without the driver of its GPUs, and their pods may have moved to other nodes. So nothing else would
//! keep an update that breaks the driver from reaching every node.

use crate::action::Notes;
use crate::action::execute::context::Context;
use crate::cluster::api::{DRA, devices_of_drivers};
use crate::cluster::drain::disturbed::{Entry, Record, how_to_forget};
use crate::cluster::state::control_plane::cluster::{node_objects, node_probe};
use crate::core::error::{Error, Kind, Result};
use crate::core::escape::comment;
use crate::core::wait::Wait;

/// Waits until the node offers as many of each extended resource, and devices of each driver of DRA, as before its turn.
///
/// Errors: it does not after `upgrade.gate_timeout_s`.
pub(crate) async fn require_return(
    ctx: &Context,
    through: &str,
    node: &str,
    record: &Record,
    notes: Notes<'_>,
) -> Result<()> {
    let devices: Vec<&Entry> = record.0.iter().filter(|entry| entry.is_device()).collect();
    if devices.is_empty() {
        return Ok(());
    }

    let mut wait = Wait::seconds(ctx.inventory.upgrade.gate_timeout_s).noting(notes);
    wait.until(|| check(ctx, through, node, &devices)).await.map_err(|error| match error.kind() {
        Kind::Failed => Error::failed(format!("{} after its turn; no further node was changed", error.in_short()))
            .on(node)
            .hint("repair the driver or the device plugin on the host, then run the same command again: it continues here")
            .hint(how_to_forget(node)),
        _ => error,
    })
}

async fn check(ctx: &Context, through: &str, node: &str, devices: &[&Entry]) -> Result<()> {
    let objects = node_objects(&ctx.probe(through, node_probe(node)).await?)?;
    let mut offers = objects.first().map(|object| object.devices.clone()).unwrap_or_default();
    if devices.iter().any(|entry| entry.application.api_version == DRA) {
        // The name of a driver has no slash, unlike that of an extended resource.
        offers.extend(devices_of_drivers(ctx.api(through)?, node).await?);
    }

    for Entry { application, ready, .. } in devices {
        let offered = offers.get(&application.name).unwrap_or(&0);
        if offered < ready {
            let name = comment(&application.name);
            return Err(Error::failed(format!("{node} offers {offered} of {ready} {name}")));
        }
    }
    Ok(())
}
