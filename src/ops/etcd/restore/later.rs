//! Refuses a restore before its first step for what would stop it later, when the control planes are already cleared.

use std::collections::BTreeMap;

use futures::StreamExt as _;

use crate::backup::release;
use crate::bundle::BundleManifest;
use crate::cluster::facts::{Facts, glibc_findings, package_findings};
use crate::core::error::{Error, Result};
use crate::core::version::KubeVersion;
use crate::host::Query;
use crate::inventory::Inventory;
use crate::ops::{Hosts, refuse};
use crate::plan::upgrade::{Running, refusals};
use crate::plan::{Step, image_findings, refuse_missing_files, space_findings};

/// The checks of `apply` that depend on the bundle, and not on the API. `steps` are those of all stages.
pub(super) fn refuse_later_stage(
    inv: &Inventory,
    bundle: &BundleManifest,
    facts: &Facts,
    steps: &[Step],
) -> Result<()> {
    refuse_missing_files(inv)?;

    let findings = [
        glibc_findings(inv, bundle, facts),
        package_findings(inv, bundle, facts),
        image_findings(inv, bundle, facts),
        space_findings(inv, bundle, facts, steps),
    ];
    refuse(&findings.concat())
}

/// Errors (`Refused`): one of these workers has a kubelet that must not run with the API servers of the inventory.
pub(super) async fn refuse_kubelets(inv: &Inventory, hosts: &Hosts, workers: &[String], at_once: usize) -> Result<()> {
    let target = inv.cluster.version.parsed()?;
    let api_servers = inv.control_planes().into_iter().map(|node| (node.name, target)).collect();
    let running = Running { api_servers, kubelets: kubelets(hosts, workers, at_once).await, ..Running::default() };

    let reasons: String = refusals(&running, target, inv).iter().map(|one| format!("\n  {}", one.reason)).collect();
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Error::refused(format!("workers cannot run with the restored control plane; nothing was changed:{reasons}"))
        .hint(format!("use a backup of their version; or reset them with `provision reset --host NAME`, so that they join with {target}")))
}

/// A worker that does not report its version is omitted, because it must not prevent a restore.
async fn kubelets(hosts: &Hosts, workers: &[String], at_once: usize) -> BTreeMap<String, KubeVersion> {
    let read = async |name: &String| {
        let answers = hosts.get(name)?.probe(&[Query::KubeletVersion.probe(&[])]).await.ok()?;
        Some((name.clone(), release(answers.first()?.output().ok()?.trim().strip_prefix("Kubernetes ")?)?))
    };

    let all = futures::stream::iter(workers.iter().map(read)).buffer_unordered(at_once.max(1));
    all.filter_map(std::future::ready).collect().await
}
