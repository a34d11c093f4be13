//! Refuses an upgrade that the cluster cannot make. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::steps::{in_pools, upgrading};
use super::{InUse, Running, dns_refusal, dropped, etcd_refusals, over_budget};
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::CLUSTER_ADMINS_SINCE;
use crate::cluster::state::network::dns::{Author, CoreDns};
use crate::cluster::state::{is_marked, plain_version};
use crate::core::error::{Error, Result};
use crate::core::escape::visible;
use crate::core::version::{KubeVersion, Release};
use crate::core::{PhaseId, Refusal};
use crate::inventory::{EtcdMode, Inventory};
use crate::plan::nodes::absent::without_proxy;
use crate::plan::parts::Parts;
use crate::plan::upgrade::refusals;

/// Refuses an upgrade before anything changes, and lists every reason. Without an upgrade of Kubernetes, it checks only
/// the version of etcd.
pub(crate) fn refuse_upgrade(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<()> {
    let wanted = inv.version_name();
    let nodes = facts.nodes.require()?;
    let objects: Vec<_> = nodes.present(inv).collect();
    let target: KubeVersion = inv.cluster.version.parsed()?;
    let running = running(inv, bundle, facts)?;
    let is_pending = inv.selection.is_pending(PhaseId::UpgradeWorker);
    if is_pending || objects.iter().all(|o| plain_version(&o.kubelet_version) == wanted) {
        // Kubernetes stays at its version, or there is no cluster yet. The plan may still install another etcd.
        let found: Vec<_> = etcd_refusals(&running, target, inv).into_iter().map(|r| (r.reason, r.way_out)).collect();
        return refuse("the etcd of the inventory", &found);
    }
    let mut found: Vec<(String, String)> = Vec::new();
    let mut add = |reason: String, way_out: &str| found.push((reason, way_out.to_owned()));
    // A node that is not Ready because its upgrade was interrupted does not count: the next run continues with it.
    for object in objects.iter().filter(|o| !o.ready && !is_marked(o)) {
        add(
            format!("node {} is not Ready", object.name),
            "repair the node, set `maintenance` for its host, or remove it from the cluster, before the upgrade",
        );
    }
    if inv.etcd.is_ours() && !facts.etcd.is_known() {
        add("etcd does not answer".into(), "repair etcd before the upgrade, which starts with a snapshot of it");
    }
    let own: BTreeSet<&str> = inv.hosts.iter().map(|h| h.name.as_str()).collect();
    for other in objects.iter().filter(|o| !own.contains(o.name.as_str()) && o.is_control_plane()) {
        add(
            format!("control plane {} is not in the inventory and would stay at {}", other.name, other.kubelet_version),
            "add it to the inventory, or remove it from the cluster",
        );
    }
    let oldest = running.api_servers.values().chain(running.kubelets.values()).min().copied();
    let crosses = |from: KubeVersion| from.minor < CLUSTER_ADMINS_SINCE && target.minor >= CLUSTER_ADMINS_SINCE;
    if inv.certificates.is_external() && oldest.is_some_and(crosses) {
        add(
            format!(
                "kubeadm signs a new administrator certificate in the upgrade to 1.{CLUSTER_ADMINS_SINCE}, and cannot \
                 do so with external CAs"
            ),
            "build a new cluster of that version with these CAs, and move the workloads",
        );
    }
    let mut violations = refusals(&running, target, inv);
    violations.extend(oldest.map(|from| dropped(from, target, &InUse::of(inv))).transpose()?.unwrap_or_default());
    violations.extend(dns(inv, bundle, facts, &wanted)?);
    violations.extend(site_corefile(inv, facts, &wanted));
    violations.extend(without_proxy(inv, facts, nodes));
    let behind = upgrading(inv, facts, nodes).into_iter().filter(|name| !inv.is_outside(name)).collect();
    violations.extend(over_budget(&in_pools(inv, nodes), &inv.upgrade, &behind));
    found.extend(violations.into_iter().map(|r| (r.reason, r.way_out)));
    refuse(&format!("the upgrade to {wanted}"), &found)
}

/// The reason why kubeadm could not upgrade CoreDNS.
fn dns(inv: &Inventory, bundle: &BundleManifest, facts: &Facts, wanted: &str) -> Result<Option<Refusal>> {
    let state = facts.api_host.as_ref().and_then(|api_host| facts.hosts.get(api_host)).map(|host| &host.upgrade);
    // kubeadm writes the new version into the configuration of the cluster after it has made this check itself.
    let state = state.filter(|s| s.configured.as_deref() != Some(wanted));
    let skipped = inv.kubeadm.skips_coredns();
    let Some(tag) = state.and_then(|s| s.coredns.as_deref()).filter(|_| !skipped) else { return Ok(None) };
    // The bundle contains the release that kubeadm installs, unless the inventory specifies another one.
    let own = match inv.kubeadm.coredns_tag {
        Some(_) => None,
        None => Parts::new(inv, bundle).cluster_images()?.coredns_tag,
    };
    Ok(dns_refusal(tag, own.as_deref()))
}

/// The reason why kubeadm would fail at a Corefile of the site, or break it.
fn site_corefile(inv: &Inventory, facts: &Facts, wanted: &str) -> Option<Refusal> {
    let CoreDns::Installed(now) = &facts.coredns else { return None };
    let state = &facts.hosts.get(facts.api_host.as_ref()?)?.upgrade;
    let stays = !inv.dns.sets_corefile() && now.author(&inv.network.domain) == Author::User;
    if inv.kubeadm.skips_coredns() || !stays {
        return None;
    }
    let is_checked = state.configured.as_deref() != Some(wanted) && !inv.kubeadm.ignores("CoreDNSUnsupportedPlugins");
    let list = |names: BTreeSet<&str>| visible(&Vec::from_iter(names).join(", ")).to_string();
    let reason = match (now.own_files(), now.unsupported_plugins()) {
        (files, _) if !files.is_empty() => format!("kubeadm would unmount {}, which the Corefile names", list(files)),
        (_, plugins) if is_checked && !plugins.is_empty() => {
            format!("kubeadm cannot migrate these plugins of the Corefile: {}", list(plugins))
        }
        _ => return None,
    };
    Some(Refusal::new(reason, "add \"addon/coredns\" to kubeadm.skip_phases: CoreDNS then stays as it is"))
}

pub(super) fn running(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<Running> {
    let version = |text: &str| plain_version(text).trim_start_matches('v').parse::<KubeVersion>().ok();
    let nodes = facts.nodes.require()?;
    let objects = || nodes.iter();
    let members: BTreeSet<&str> = objects().map(|o| o.name.as_str()).collect();
    let hosts = || facts.hosts.iter().filter(|(name, _)| members.contains(name.as_str()));
    let brought = inv.cluster.arch.first().and_then(|arch| bundle.find(ArtifactKind::Archive, "containerd", *arch));
    let brought = brought.and_then(|a| a.version.parse::<Release>().ok());
    let release = |text: &str| text.parse::<Release>().ok();
    let ours = !inv.etcd.hosts.is_empty();
    let next_etcd = match inv.etcd.mode {
        EtcdMode::Stacked => Parts::new(inv, bundle).cluster_images()?.etcd_tag.and_then(|t| release(&t)),
        EtcdMode::External if ours => {
            let archive = inv.cluster.arch.first().and_then(|arch| bundle.find(ArtifactKind::Archive, "etcd", *arch));
            archive.and_then(|a| release(&a.version))
        }
        EtcdMode::External => None,
    };
    let etcd: BTreeMap<String, Release> = match inv.etcd.mode {
        EtcdMode::Stacked => {
            hosts().filter_map(|(name, h)| Some((name.clone(), release(h.upgrade.etcd.as_ref()?)?))).collect()
        }
        EtcdMode::External if ours => facts
            .hosts
            .iter()
            .filter_map(|(name, h)| {
                let member = h.etcd.as_ref().filter(|e| e.data)?;
                Some((name.clone(), release(member.version.as_ref()?)?))
            })
            .collect(),
        EtcdMode::External => facts
            .hosts
            .values()
            .flat_map(|h| &h.external_etcd)
            .filter_map(|(endpoint, version)| Some((endpoint.clone(), release(version)?)))
            .collect(),
    };
    Ok(Running {
        api_servers: hosts()
            .filter_map(|(name, h)| Some((name.clone(), version(h.upgrade.components.get("kube-apiserver")?)?)))
            .collect(),
        kubelets: objects().filter_map(|o| Some((o.name.clone(), version(&o.kubelet_version)?))).collect(),
        etcd,
        next_etcd,
        containerd: nodes
            .present(inv)
            .filter_map(|o| Some((o.name.clone(), brought.or_else(|| o.runtime.parse().ok())?)))
            .collect(),
        cgroups: hosts().map(|(name, h)| (name.clone(), h.cgroup)).collect(),
    })
}

fn refuse(what: &str, found: &[(String, String)]) -> Result<()> {
    if found.is_empty() {
        return Ok(());
    }
    let lines: String = found.iter().map(|(reason, _)| format!("\n  {reason}")).collect();
    let error = Error::refused(format!("{what} is refused; nothing was changed:{lines}"));
    Err(found.iter().map(|(_, way_out)| way_out).fold(error, |e, way_out| e.hint(way_out.clone())))
}
