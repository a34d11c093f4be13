//! Keeps the data of etcd and the size of the nodes' subnets in a running cluster. Pure.

use std::borrow::Cow;

use crate::cluster::facts::Facts;
use crate::cluster::kubeadm::{ETCD_DIRECTORIES, KeptArguments, NodePrefixes};
use crate::core::error::{Error, Result};
use crate::core::escape::visible;
use crate::inventory::{CniPlugin, EtcdMode, Inventory};

fn of_cluster(facts: &Facts) -> Option<&KeptArguments> {
    facts.hosts.get(facts.api_host.as_ref()?)?.upgrade.kept_arguments.as_ref()
}

/// Refuses a directory for the data of etcd that the cluster does not use yet. Each member would start without data.
pub(in crate::plan) fn refuse_new_etcd_directory(inv: &Inventory, facts: &Facts) -> Result<()> {
    let Some(kept) = of_cluster(facts).filter(|_| inv.etcd.mode == EtcdMode::Stacked) else { return Ok(()) };
    for name in ETCD_DIRECTORIES {
        let running =
            kept.etcd_directories.get(name).map(String::as_str).or((name == "data-dir").then_some("/var/lib/etcd"));
        if let Some(dir) = inv.etcd.extra_args.get(name).filter(|dir| Some(dir.as_str()) != running) {
            return Err(Error::refused(format!("etcd would start without its data in {dir} ({name} of etcd.extra_args); nothing was changed"))
                .hint("remove the argument; for a disk of its own, replace the control plane by a host that mounts one at /var/lib/etcd"));
        }
    }
    Ok(())
}

/// Refuses hosts of etcd of which the API servers use none. They would change to an etcd without the cluster's data.
pub(in crate::plan) fn refuse_other_etcd(inv: &Inventory, facts: &Facts) -> Result<()> {
    let Some(kept) = of_cluster(facts).filter(|kept| !kept.etcd_endpoints.is_empty()) else { return Ok(()) };
    if inv.etcd_nodes().is_empty() || inv.etcd_access().endpoints.iter().any(|url| kept.etcd_endpoints.contains(url)) {
        return Ok(());
    }
    let running = visible(&kept.etcd_endpoints.join(", ")).to_string();
    Err(Error::refused(format!(
        "the cluster uses the etcd at {running}, and [etcd] hosts lists none of its hosts; nothing was changed"
    ))
    .hint("restore the previous [etcd]; replace the hosts of etcd one at a time"))
}

/// The prefixes of the running cluster, when the inventory has others for one of its pod networks. With two sizes, the
/// controller manager would give overlapping subnets to nodes.
fn other_prefixes(inv: &Inventory, facts: &Facts) -> Option<NodePrefixes> {
    let kept = of_cluster(facts)?.node_prefixes.filter(|_| inv.cni.plugin != CniPlugin::Bridge)?;
    let differs = |pods: &ipnet::IpNet| match pods {
        ipnet::IpNet::V4(_) => kept.v4 != inv.network.node_prefix,
        ipnet::IpNet::V6(_) => kept.v6 != inv.network.node_prefix_v6,
    };
    inv.network.pods.iter().any(differs).then_some(kept)
}

/// The inventory with the prefixes of the running cluster.
pub(in crate::plan) fn with_kept_prefixes<'a>(inv: &'a Inventory, facts: &Facts) -> Cow<'a, Inventory> {
    let mut inv = Cow::Borrowed(inv);
    if let Some(kept) = other_prefixes(&inv, facts) {
        let network = &mut inv.to_mut().network;
        (network.node_prefix, network.node_prefix_v6) = (kept.v4, kept.v6);
    }
    inv
}

/// The warning of a plan for which the inventory's prefixes do not count.
#[must_use]
pub fn kept_prefix_warning(inv: &Inventory, facts: &Facts) -> Option<String> {
    other_prefixes(inv, facts).map(|NodePrefixes { v4, v6 }| {
        format!("the cluster keeps the size of its nodes' subnets: set node_prefix = {v4} and node_prefix_v6 = {v6} in [network]")
    })
}
