//! The workers that an upgrade has changed since the backup. They return to its version after the control planes.

use std::collections::BTreeMap;

use futures::StreamExt as _;

use crate::backup::release;
use crate::cluster::facts::{Facts, NodeList};
use crate::cluster::kubeadm::NodeObject;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::core::ranges::compress;
use crate::core::version::KubeVersion;
use crate::host::Query;
use crate::inventory::Inventory;
use crate::ops::Hosts;
use crate::plan::upgrade::{Running, refusals};

/// The versions of kubelets, by the name of the node.
pub(super) type Kubelets = BTreeMap<String, KubeVersion>;

/// A worker that does not report its version is omitted, because it must not prevent a restore.
pub(super) async fn installed_kubelets(hosts: &Hosts, workers: &[String], at_once: usize) -> Kubelets {
    let read = async |name: &String| {
        let answers = hosts.get(name)?.probe(&[Query::KubeletVersion.probe(&[])]).await.ok()?;
        Some((name.clone(), release(answers.first()?.output().ok()?.trim().strip_prefix("Kubernetes ")?)?))
    };

    let all = futures::stream::iter(workers.iter().map(read)).buffer_unordered(at_once.max(1));
    all.filter_map(std::future::ready).collect().await
}

/// The warning about the workers that [`installed_kubelets`] has omitted.
pub(super) fn unknown_kubelets(workers: &[String], installed: &Kubelets) -> Option<String> {
    let names = compress(workers.iter().filter(|name| !installed.contains_key(*name)).map(String::as_str));

    (!names.is_empty()).then(|| {
        format!("{names}: failed to read the version of the kubelet; if it is newer than the data, its pods may stop")
    })
}

/// Errors (`Refused`): a kubelet must not run with the API servers of the inventory, and the restore does not change it.
pub(super) fn refuse_kubelets(inv: &Inventory, facts: &Facts, installed: &Kubelets) -> Result<()> {
    let target = inv.cluster.version.parsed()?;
    let api_servers = inv.control_planes().into_iter().map(|node| (node.name, target)).collect();
    let kubelets = unlisted_kubelets(inv, facts).into_iter().chain(installed.clone()).collect();
    let running = Running { api_servers, kubelets, ..Running::default() };

    let reasons: String = refusals(&running, target, inv).iter().map(|one| format!("\n  {}", one.reason)).collect();
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Error::refused(format!("workers cannot run with the restored control plane; nothing was changed:{reasons}"))
        .hint("add a worker to the inventory if it is not listed there")
        .hint(format!(
            "reset a worker that is too old with `provision reset --host NAME`, so that it joins with {target}"
        )))
}

/// The workers that have joined since the inventory was written. They register again after the restore.
fn unlisted_kubelets(inv: &Inventory, facts: &Facts) -> Kubelets {
    let Reading::Known(nodes) = &facts.nodes else { return Kubelets::new() };
    let is_listed = |node: &NodeObject| inv.hosts.iter().any(|host| host.name == node.name);

    let unlisted = nodes.iter().filter(|node| node.ready && !node.is_control_plane() && !is_listed(node));
    unlisted.filter_map(|node| Some((node.name.clone(), release(&node.kubelet_version)?))).collect()
}

/// The facts with the node objects that these workers will have, from which the planner derives their turns.
pub(super) fn with_node_objects(mut facts: Facts, workers: &Kubelets) -> Facts {
    let object = |(name, version): (&String, &KubeVersion)| NodeObject {
        name: name.clone(),
        ready: true,
        kubelet_version: format!("v{version}"),
        ..NodeObject::default()
    };

    facts.nodes = Reading::Known(NodeList(workers.iter().map(object).collect()));
    facts.etcd = Reading::Known(Vec::new());
    facts
}
