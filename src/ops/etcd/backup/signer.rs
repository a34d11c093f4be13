//! The key with which a control plane signs its scheduled backups.

use crate::action::execute::Context;
use crate::core::error::{Error, Result};
use crate::core::node_paths::PROVISION_PROGRAM;
use crate::host::Command;
use crate::inventory::{Inventory, PublicKey};
use crate::ops::Env;
use crate::ops::driver::recorder::Recorder;

/// Returns the public key. The node creates the key pair when it has none.
pub async fn signing_key(ctx: &Context, node: &str) -> Result<PublicKey> {
    let command = Command::new([PROVISION_PROGRAM, "etcd", "signing-key"]);
    let said = ctx.must(node, command, "read the public key of its backup signatures").await?;
    said.text().trim().parse().map_err(|e: Error| e.on(node))
}

/// The public keys with which the control planes sign their scheduled backups, by name.
///
/// Errors (`Refused`): there is no schedule, or a control plane is not a member of the cluster.
pub async fn signers(env: &Env, inv: &Inventory) -> Result<Vec<(String, PublicKey)>> {
    if inv.backup.schedule.is_none() {
        return Err(Error::refused("no control plane creates backups: [backup] has no schedule")
            .hint("set a schedule, or sign your own backups: `provision bundle keygen`, `etcd snapshot --key FILE`"));
    }
    let hosts = env.connect(&inv.control_planes()).await?;
    let facts = env.gather(inv, &hosts).await?;
    for node in inv.control_planes() {
        // The key of another cluster's control plane must not get into the inventory.
        if facts.hosts.get(&node.name).and_then(|h| h.state.claim.as_ref()) != Some(&inv.cluster.name) {
            return Err(Error::refused("the host is not a member of this cluster")
                .on(node.name)
                .hint("run `provision apply`"));
        }
    }
    let planes = inv.control_planes();
    let operation = Recorder::begin(env, inv, "etcd signers", None)?;
    let ctx = operation.context(inv, &hosts, None);
    let reading = async {
        let mut found = Vec::new();
        for node in planes {
            let key = signing_key(&ctx, &node.name).await?;
            found.push((node.name, key));
        }
        Ok(found)
    };
    let result = operation.work(reading).await;
    operation.end(result).await
}
