//! Stores both CAs with their keys on every control plane, and removes the old one at the end.

use std::collections::BTreeMap;
use std::time::Duration;

use time::OffsetDateTime;

use super::read::around;
use crate::action::execute::{Ca, Context, write};
use crate::cluster::rotation::{ClusterCa, NodeState};
use crate::cluster::state::{local_state_probe, node_state};
use crate::core::error::Result;
use crate::core::node_paths::FORMER_CAS;
use crate::host::{Command, Script};

const SHORT: Duration = Duration::from_secs(60);

/// The new CA, from a control plane that has it. `None` when no control plane has one.
pub(super) async fn coming(
    ctx: &Context,
    cluster_ca: ClusterCa,
    seen: &BTreeMap<String, NodeState>,
) -> Result<Option<Ca>> {
    let dir = cluster_ca.dir();
    match seen.iter().find(|(_, s)| s.staged.is_some()) {
        Some((host, _)) => {
            Ca::of_files(ctx, host, &format!("{dir}/new.crt"), &format!("{dir}/new.key")).await.map(Some)
        }
        None => Ok(None),
    }
}

/// Stores both CAs on a control plane: a copy of the current CA, and the new CA, which is copied from another control
/// plane or created. The certificate of the new CA is written last, so the files of an interrupted run do not count.
pub(crate) async fn store(ctx: &Context, host: &str, cluster_ca: ClusterCa) -> Result<()> {
    let dir = cluster_ca.dir();
    let ca = match coming(ctx, cluster_ca, &around(ctx, cluster_ca, host).await?).await? {
        Some(ca) => ca,
        // The name differs from that of the old CA, because some libraries select a CA by its name only.
        None => Ca::new(
            &format!("{}-ca {}", cluster_ca.name(), OffsetDateTime::now_utc().date()),
            ctx.inventory.certificates.ca_validity_days,
            ctx.inventory.certificates.key_algorithm,
        )?,
    };
    let args = [dir.as_str(), cluster_ca.cert(), cluster_ca.key()];
    ctx.script(host, Script::RotationKeep, &args, SHORT, "keep a copy of the old CA").await?;
    if cluster_ca == ClusterCa::Kubernetes {
        // The backups with the old CA stay those of this cluster.
        for old in node_state(&ctx.probe(host, local_state_probe()).await?)?.ca {
            write(ctx, host, &format!("{FORMER_CAS}/{}", old.hex()), "", 0o644).await?;
        }
    }
    ca.put_key(ctx, host, &format!("{dir}/new.key")).await?;
    write(ctx, host, &format!("{dir}/new.crt"), &ca.cert, 0o644).await
}

/// Removes the files of the rotation from a node, including the key of the old CA.
pub(crate) async fn remove(ctx: &Context, host: &str, cluster_ca: ClusterCa) -> Result<()> {
    let command = Command::script(Script::RemoveTree, &[&cluster_ca.dir()]);
    ctx.must(host, command, "remove the files of the rotation").await.map(drop)
}
