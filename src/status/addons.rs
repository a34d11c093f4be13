//! The health of kube-proxy, of the cluster's DNS, and of the objects of manifests.

use super::components::ComponentRow;
use super::hosts::Health;
use super::input::StatusInput;
use crate::cluster::state::addons::kubeadm_addons::{AddonObjects, KUBEADM_CONFIG, KUBELET_CONFIG, KubeadmAddon};
use crate::cluster::state::addons::manifest_objects::ManifestObjects;
use crate::core::error::Error;
use crate::core::version::KubeVersion;
use crate::host::Probe;
use crate::inventory::Inventory;

const NAMESPACE: &str = "kube-system";
/// The first minor version in which the ConfigMap of the kubelets has no version in its name.
const KUBELET_CONFIG_SINCE: u32 = 24;

/// The probes for the control plane that reports the state of the cluster.
pub(super) fn addon_probes(inv: &Inventory) -> impl Iterator<Item = Probe> {
    inv.manifests.iter().map(|manifest| ManifestObjects::probe(&manifest.name)).chain([AddonObjects::probe()])
}

fn unknown(error: &Error) -> Vec<(Health, String)> {
    vec![(Health::Bad, format!("unknown: {}", error.in_short()))]
}

fn of_addon(objects: &AddonObjects, addon: KubeadmAddon) -> ComponentRow {
    let broken = objects.defects(addon).or_else(|| objects.outage(addon)).map(|words| (Health::Bad, words));
    let warnings = objects.warnings(addon).into_iter().map(|words| (Health::Attention, words));
    let mut row = ComponentRow::new(NAMESPACE, addon.name(), broken.into_iter().chain(warnings).collect());
    let scaled = objects.scaled_dns().filter(|_| addon == KubeadmAddon::Coredns);
    row.note = scaled.map(|replicas| format!("the site has scaled it to {replicas}"));
    row
}

/// The rows for what kubeadm installs, and for a DNS of the site.
pub(super) fn addon_rows(seen: &StatusInput<'_>) -> Vec<ComponentRow> {
    let installed = KubeadmAddon::installed(seen.inv);
    let objects = match seen.of_cluster(&AddonObjects::probe()).and_then(AddonObjects::read) {
        Ok(objects) => objects,
        Err(error) => {
            let names = installed.map(KubeadmAddon::name).chain(seen.inv.kubeadm.skips_coredns().then_some("dns"));
            return names.map(|name| ComponentRow::new(NAMESPACE, name, unknown(&error))).collect();
        }
    };
    let mut rows: Vec<ComponentRow> = installed.map(|addon| of_addon(&objects, addon)).collect();
    if seen.inv.kubeadm.skips_coredns() && objects.has_dns() {
        let outage = objects.dns_outage().map(|words| (Health::Bad, words));
        rows.push(ComponentRow::new(NAMESPACE, "dns", outage.into_iter().collect()));
    }
    let api_host = seen.facts.api_host.as_ref().and_then(|name| seen.facts.hosts.get(name));
    let version =
        api_host.and_then(|host| host.upgrade.configured.as_ref()?.trim_start_matches('v').parse::<KubeVersion>().ok());
    let of_kubelets = version.filter(|version| version.minor >= KUBELET_CONFIG_SINCE).map(|_| KUBELET_CONFIG);
    for map in [KUBEADM_CONFIG].into_iter().chain(of_kubelets).filter(|map| !objects.has(*map)) {
        let words = format!("{map} is missing, so no node can join");
        rows.push(ComponentRow::new(NAMESPACE, map.name, vec![(Health::Attention, words)]));
    }
    rows
}

/// The rows for the manifests, in the order of the inventory.
pub(super) fn manifest_rows(seen: &StatusInput<'_>) -> Vec<ComponentRow> {
    let problems = |name: &str| match seen.of_cluster(&ManifestObjects::probe(name)).and_then(ManifestObjects::read) {
        Err(error) => unknown(&error),
        Ok(ManifestObjects::Unrecorded) => {
            vec![(Health::Attention, "its objects are not recorded: run `provision apply`".to_owned())]
        }
        Ok(ManifestObjects::Recorded { missing, unready }) => {
            let missing = missing.into_iter().map(|words| (Health::Bad, words));
            missing.chain(unready.into_iter().map(|words| (Health::Attention, words))).collect()
        }
    };
    seen.inv.manifests.iter().map(|manifest| ComponentRow::new("", &manifest.name, problems(&manifest.name))).collect()
}
