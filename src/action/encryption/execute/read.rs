//! Reads the state of the rotation from the control planes.

use std::collections::BTreeMap;

use futures::future::try_join_all;

use crate::action::execute::{Context, content};
use crate::cluster::encryption::{Configs, HostAnswers, KeyState, Keys, classify, encryption_probes, host_answers};
use crate::cluster::kubeadm::StaticPods;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{KEY_ROTATION, MANIFEST_DIR};
use crate::inventory::{ComponentFile, Inventory};

/// The state of all control planes.
pub struct ClusterKeys {
    /// The configurations of the rotation, or that of the inventory when no rotation has started.
    pub(super) configs: Configs,
    /// By control plane, its state without keys.
    pub seen: BTreeMap<String, KeyState>,
}

/// The file of the inventory with the key.
///
/// Errors (`Refused`): there is none, or it is not beside the inventory.
pub(super) fn file_of(inv: &Inventory) -> Result<&ComponentFile> {
    let file = inv.encryption_file().ok_or_else(|| {
        Error::refused("the inventory has no file with a key for Secrets in etcd")
            .hint("set security.encryption and run `provision apply`: see \"Encrypted Secrets\" in the manual")
    })?;
    if file.content.is_none() {
        let source = inv.source_of(file);
        return Err(Error::refused(format!("{} is missing", source.display()))
            .hint("copy the file together with the inventory"));
    }
    Ok(file)
}

/// Probes all control planes.
///
/// Errors: one cannot be probed, or the inventory has no file with a key.
pub async fn read_keys(ctx: &Context) -> Result<ClusterKeys> {
    let inv = &ctx.inventory;
    let file = file_of(inv)?;
    let Some(own) = &file.content else { return Err(Error::failed("the file with the key was not read")) };
    let probes = &encryption_probes(&file.host_path());
    let planes = inv.control_planes();
    let answers = planes.iter().map(|plane| async move {
        let answers = ctx.host(&plane.name)?.probe(probes).await?;
        Ok::<_, Error>((plane.name.clone(), host_answers(&file.path, own, &answers)))
    });
    let hosts: BTreeMap<String, HostAnswers> = try_join_all(answers).await?.into_iter().collect();
    let staged = planes.iter().find(|plane| hosts.get(&plane.name).is_some_and(|h| h.staged.is_some()));
    let mut configs = Configs::from([(Keys::Old, own.clone())]);
    if let Some(plane) = staged {
        for keys in Keys::ALL {
            let path = format!("{KEY_ROTATION}/{}", keys.word());
            let text = content(ctx, &plane.name, &path).await?;
            let text = text.ok_or_else(|| Error::failed(format!("{path} is missing")).on(&plane.name))?;
            configs.insert(keys, text.into());
        }
    }
    let seen = hosts.iter().map(|(name, host)| (name.clone(), classify(inv, &configs, host))).collect();
    Ok(ClusterKeys { configs, seen })
}

/// The path on the node of the file that its API server finds at `path`.
pub(super) async fn mounted(ctx: &Context, node: &str, path: &str) -> Result<String> {
    let manifest = manifest(ctx, node).await?;
    let pods = StaticPods::read([("kube-apiserver", manifest.as_str())], b"");
    Ok(pods.on_host("kube-apiserver", path).unwrap_or(path).to_owned())
}

/// The manifest of the API server. Empty when the host has none.
pub(super) async fn manifest(ctx: &Context, node: &str) -> Result<String> {
    Ok(content(ctx, node, &format!("{MANIFEST_DIR}/kube-apiserver.yaml")).await?.unwrap_or_default())
}
