//! Reads the CNI configuration that provision wrote on a host. Pure.

use ipnet::IpNet;
use serde_json::Value;

use crate::core::Digest;
use crate::host::Answer;
use crate::inventory::{Inventory, catalog};

/// A configuration to which a mesh has added its plugin. Only a digest is kept, because that plugin may have a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MeshedConflist {
    without_mesh: Digest,
}

impl MeshedConflist {
    /// All built-in meshes count, because a site may have installed one with its own charts.
    pub(super) fn read(inv: &Inventory, answer: &Answer) -> Option<Self> {
        let entries = catalog().iter().chain(inv.platform.entries());
        let chained: Vec<&str> = entries.filter_map(|entry| entry.chained_plugin.as_deref()).collect();

        let mut conflist = parsed(answer)?;
        let plugins = conflist.get_mut("plugins")?.as_array_mut()?;
        let count = plugins.len();
        plugins.retain(|plugin| chained.iter().all(|name| plugin["type"] != *name));

        (plugins.len() < count).then(|| Self { without_mesh: digest(conflist) })
    }

    /// Whether it differs from this configuration only by the plugin of the mesh and by its layout.
    pub fn extends(&self, conflist: &str) -> bool {
        serde_json::from_str(conflist).is_ok_and(|conflist| digest(conflist) == self.without_mesh)
    }
}

/// Returns the subnets of the plugin host-local. They are normalized, so that equal subnets compare as equal.
pub(super) fn pod_cidrs(answer: &Answer) -> Vec<String> {
    let conflist = parsed(answer).unwrap_or_default();
    let ranges = conflist.pointer("/plugins/0/ipam/ranges").and_then(Value::as_array);

    ranges.into_iter().flatten().filter_map(subnet).map(|net| net.trunc().to_string()).collect()
}

fn subnet(range_set: &Value) -> Option<IpNet> {
    range_set.pointer("/0/subnet")?.as_str()?.parse().ok()
}

fn parsed(answer: &Answer) -> Option<Value> {
    let Answer::File(file) = answer else { return None };
    serde_json::from_slice(file.content.as_ref()?).ok()
}

fn digest(mut conflist: Value) -> Digest {
    conflist.sort_all_objects();
    Digest::of(conflist.to_string().as_bytes())
}
