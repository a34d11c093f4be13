//! Plans the replacement of the key that signs the tokens of service accounts.

use super::checks::{refuse_others, refuse_unhealthy};
use super::encryption::PlannedKey;
use crate::action::execute::Context;
use crate::action::token_key::execute::read_state;
use crate::cluster::facts::Facts;
use crate::cluster::rotation::{RotationPhase, SERVICE_ACCOUNT_KEY, Workloads};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::plan::{Plan, token_key_steps};

/// The arguments with which components use other keys than those of kubeadm.
const OTHER_KEYS: [&str; 4] = [
    "service-account-key-file",
    "service-account-private-key-file",
    "service-account-signing-endpoint",
    "service-account-signing-key-file",
];

/// Plans the rotation of the key up to the phase `until`, or the rest of an interrupted one.
///
/// Errors (`Refused`): a control plane is missing, is not healthy or differs from the inventory, or the key is not one that
/// provision can replace.
pub(super) async fn token_key_rotation(
    ctx: &Context,
    facts: &Facts,
    until: RotationPhase,
    workloads: Workloads,
) -> Result<PlannedKey> {
    let inv = &ctx.inventory;
    refuse_other_keys(inv)?;
    refuse_others(inv, facts, SERVICE_ACCOUNT_KEY)?;
    let seen = read_state(ctx).await?;
    let begun = seen.values().any(|state| state.begun);
    // After an interruption, the control plane that was restarting may be down. Each phase checks the others.
    if !begun {
        refuse_unhealthy(ctx).await?;
    }
    Ok(PlannedKey { plan: Plan::of(&inv.cluster.name, token_key_steps(inv, &seen, until, workloads)?), begun })
}

fn refuse_other_keys(inv: &Inventory) -> Result<()> {
    if inv.certificates.is_external() {
        return Err(Error::refused("the key of service accounts cannot be rotated in a cluster with external CAs")
            .hint("install a new cluster: `apply` would restore the old key"));
    }
    for (table, _, component) in inv.components() {
        if let Some(name) = OTHER_KEYS.iter().find(|name| component.extra_args.contains_key(**name)) {
            return Err(Error::refused(format!("{table}.extra_args sets {name}, so the key is not that of kubeadm"))
                .hint("rotate that key where it is kept"));
        }
    }
    Ok(())
}
