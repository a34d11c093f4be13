//! The removal of what earlier bundles and upgrades have left on a host.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::api::{NamedImages, Resource, named_images};
use crate::cluster::kubeadm::{NodeObject, UPGRADING_TO};
use crate::cluster::state::files::stored::{IMPORTED, Stored, Surplus, blob_named};
use crate::cluster::state::{node_objects, nodes_probe, plain_version};
use crate::core::error::{Context as _, Result};
use crate::core::node_paths::NODE_BLOB_DIR;
use crate::core::{Digest, StepNote};
use crate::host::{Answer, Command, Probe, Script};
use crate::inventory::Inventory;

const TIMEOUT: Duration = Duration::from_secs(600);
const NOTHING_REMOVED: &str = "nothing was removed; run apply again when the API answers";

/// Remove the blobs and images of earlier bundles, the files for rollbacks, and old snapshots of etcd. See
/// [`Stored::surplus`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prune {
    /// The blobs that stay.
    pub keep: BTreeSet<Digest>,
    /// The control plane that reads the node objects.
    pub api_host: String,
}

impl Prune {
    async fn named_images(&self, ctx: &Context) -> Result<NamedImages> {
        let (api, images) = (ctx.api(&self.api_host)?, &ctx.inventory.images);
        let nodes = if images.only.is_empty() { Vec::new() } else { api.list(&Resource::NODES.all()).await? };

        // Only the host knows which image a digest names.
        let is_selected = |image: &str| image.parse::<Digest>().is_ok() || images.is_for_other_pools(image, None);
        named_images(api, &nodes, is_selected).await
    }

    /// The probe for the names in the content store.
    #[must_use]
    pub fn store_probe() -> Probe {
        Probe::Dir(NODE_BLOB_DIR.into())
    }

    /// The blobs in the answer to [`Self::store_probe`].
    pub fn blobs(answer: &Answer) -> impl Iterator<Item = Digest> {
        let names = if let Answer::Dir(names) = answer { names.as_slice() } else { &[] };
        names.iter().filter_map(|name| blob_named(name))
    }

    /// Whether this node of the inventory has an upgrade before it, or one that can be rolled back.
    #[must_use]
    pub fn waits_for(inv: &Inventory, node: &NodeObject) -> bool {
        let is_behind = plain_version(&node.kubelet_version) != plain_version(&inv.version_name());
        (is_behind || node.marks.contains_key(UPGRADING_TO)) && inv.hosts.iter().any(|host| host.name == node.name)
    }
}

#[async_trait]
impl Spec for Prune {
    fn title(&self) -> String {
        "remove old blobs, images and rollback copies".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![Self::store_probe()]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        matches!(first, Answer::Dir(_)) && Self::blobs(first).all(|blob| self.keep.contains(&blob))
    }
    // The step leaves everything in place when a node was excluded from the upgrade while it ran.
    fn is_confirmed(&self) -> bool {
        false
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        let behind = async || {
            let nodes = node_objects(&ctx.probe(&self.api_host, nodes_probe()).await?);
            let nodes = nodes.context(|| "failed to read the nodes; nothing was removed".into())?;
            Result::Ok(nodes.into_iter().find(|node| Self::waits_for(&ctx.inventory, node)).map(|node| node.name))
        };
        if let Some(node) = ctx.behind.get_or_try_init(behind).await? {
            notes(StepNote::Text(format!("nothing is removed until the upgrade of {node} has ended")));
            return Ok(());
        }
        let node = ctx.inventory.nodes().into_iter().find(|node| node.name == host);
        let stored = Stored::read(&ctx.probe(host, Stored::probe(node.is_some())).await?).map_err(|e| e.on(host))?;
        let named = ctx.named_images.get_or_try_init(|| self.named_images(ctx)).await;
        let named = named.map_err(|error| error.hint(NOTHING_REMOVED))?;

        // An image for other pools is not misplaced while its pod may move to the host, where it could not start without it.
        let pool = node.and_then(|node| node.pool);
        let is_needed = |image: &str| named.by_node.get(host).is_some_and(|needed| needed.contains(image));
        let is_misplaced = |name: &str, digest: &Digest| {
            let is_for_others = ctx.inventory.images.is_for_other_pools(name, pool.as_ref());
            is_for_others && !is_needed(name) && !is_needed(&digest.to_string())
        };
        let surplus = stored.with_misplaced(is_misplaced).with_named(&named.all).surplus(&self.keep);
        let command = Command::script(Script::Prune, &[]).stdin(order(&surplus)).timeout(TIMEOUT);
        ctx.must(host, command, &self.title()).await?;
        let (files, images) = (surplus.files.len(), surplus.images.len());
        notes(StepNote::Text(format!("removed {files} files and {images} names of images")));
        Ok(())
    }
}

/// The input of [`Script::Prune`].
#[must_use]
pub fn order(Surplus { labels, images, files }: &Surplus) -> String {
    let labels = labels.iter().map(|(name, time)| format!("label {name} {IMPORTED}={time}\n"));
    let images = images.iter().map(|name| format!("image {name}\n"));
    labels.chain(images).chain(files.iter().map(|path| format!("file {path}\n"))).collect()
}
