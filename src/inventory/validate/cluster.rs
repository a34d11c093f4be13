//! Validates the cluster's name, architectures, preflight checks and versions.

use super::syntax::{is_dns_label, is_dns_name, is_image_tag, is_release};
use crate::core::kubernetes::CONTAINERD_2_FROM;
use crate::core::nearest::nearest;
use crate::core::version::{DEFAULT_VERSION, KubeVersion, NEWEST_MINOR, OLDEST_MINOR};
use crate::inventory::Check;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::model::Inventory;
use crate::inventory::network::pod_network::CniPlugin;

/// The first minor version whose kubelet uses CRI v1. Earlier ones use v1alpha2, which containerd 2.0 removed. Source:
/// the changelog of Kubernetes 1.23, and the list of removed features in containerd's docs/containerd-2.0.md.
const CRI_V1_FROM_MINOR: u32 = 23;
/// The first minor version whose kubelet uses only CRI v1, which containerd supports from 1.6 on. Source: the changelog
/// of 1.26.
const CRI_V1_ONLY_FROM_MINOR: u32 = 26;

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let cluster = &inventory.cluster;
    if !is_dns_label(&cluster.name) {
        found.push(Finding::error(
            at(["cluster", "name"]),
            format!("\"{}\" is not a DNS label", shown(&cluster.name)),
            "use lower-case letters, digits and dashes, at most 63 of them, like \"prod-1\"",
        ));
    }
    if !is_dns_name(&inventory.network.domain) {
        found.push(Finding::error(
            at(["network", "domain"]),
            format!("\"{}\" is not a DNS name", shown(&inventory.network.domain)),
            "the default is \"cluster.local\"",
        ));
    }
    if cluster.arch.is_empty() {
        found.push(Finding::error(
            at(["cluster", "arch"]),
            "no architecture is named",
            "name those of the nodes, like [\"amd64\"]",
        ));
    }
    for (index, arch) in cluster.arch.iter().enumerate() {
        if cluster.arch.iter().take(index).any(|a| a == arch) {
            found.push(Finding::error(
                under(&at(["cluster", "arch"]), index),
                format!("\"{}\" is named twice", arch.as_str()),
                "remove one of the two",
            ));
        }
    }
    let checks = Check::names();
    for (index, name) in inventory.preflight.ignore.iter().enumerate() {
        if !checks.contains(&name.as_str()) {
            found.push(Finding::error(
                under(&at(["preflight", "ignore"]), index),
                format!("there is no preflight check \"{}\"", shown(name)),
                match nearest(name, &checks) {
                    Some(near) => format!("did you mean \"{near}\"?"),
                    None => format!("they are {}", checks.join(", ")),
                },
            ));
        }
    }
    if !inventory.adopt.is_empty() && inventory.cni.plugin != CniPlugin::None {
        found.push(Finding::error(
            at(["adopt"]),
            "an adopted cluster keeps its pod network",
            "set plugin = \"none\" in [cni]",
        ));
    }
    versions(inventory, found);
    super::etcd::check(inventory, found);
}

fn versions(inventory: &Inventory, found: &mut Vec<Finding>) {
    let path = || at(["cluster", "version"]);
    let version = match inventory.cluster.version.parsed() {
        Ok(version) => Some(version),
        Err(_) => {
            found.push(Finding::error(
                path(),
                format!("\"{}\" is not a Kubernetes version", shown(&inventory.cluster.version)),
                format!("write it as major.minor.patch, like \"{DEFAULT_VERSION}\""),
            ));
            None
        }
    };
    if let Some(v) = version.filter(|v| v.major != 1 || !(OLDEST_MINOR..=NEWEST_MINOR).contains(&v.minor)) {
        found.push(unsupported(inventory, v));
    }
    let runtime = &inventory.runtime;
    for (name, release) in [
        ("containerd_version", &runtime.containerd_version),
        ("runc_version", &runtime.runc_version),
        ("cni_plugins_version", &runtime.cni_plugins_version),
        // An empty string omits crictl.
        ("crictl_version", &runtime.crictl_version.clone().filter(|v| !v.is_empty())),
    ] {
        check_release(at(["runtime", name]), release.as_deref(), found);
    }
    check_release(at(["etcd", "version"]), inventory.etcd.version.as_deref(), found);
    for (path, tag) in [
        (at(["etcd", "image_tag"]), &inventory.etcd.image_tag),
        (at(["kubeadm", "pause_tag"]), &inventory.kubeadm.pause_tag),
        (at(["kubeadm", "coredns_tag"]), &inventory.kubeadm.coredns_tag),
    ] {
        if let Some(tag) = tag.as_deref().filter(|t| !is_image_tag(t)) {
            found.push(Finding::error(
                path,
                format!("\"{}\" is not an image tag", shown(tag)),
                "write the tag alone, like \"3.10.1\"",
            ));
        }
    }
    if let (Some(containerd), Some(v)) = (runtime.containerd_version.as_deref(), version)
        && let Some(fitting) = containerd_for(v.minor, containerd)
    {
        found.push(Finding::error(
            at(["runtime", "containerd_version"]),
            format!("Kubernetes {v} does not work with containerd {}", shown(containerd)),
            format!("use containerd {fitting}, or remove the key: the default fits the Kubernetes version"),
        ));
    }
}

/// The finding for a version outside of the supported ones. The inventory may allow a newer one by its name.
fn unsupported(inventory: &Inventory, version: KubeVersion) -> Finding {
    let (path, minor) = (at(["cluster", "version"]), format!("1.{}", version.minor));
    let mut help = format!("supported are 1.{OLDEST_MINOR} to 1.{NEWEST_MINOR}");
    if version.major == 1 && version.minor > NEWEST_MINOR {
        if inventory.cluster.allow_untested_version.as_ref() == Some(&minor) {
            let message =
                format!("Kubernetes {version} is newer than this provision, and gets the defaults of 1.{NEWEST_MINOR}");
            return Finding::warning(path, message, "try it on a test cluster first, and read its notes for upgrades");
        }
        help += &format!("; use a newer provision, or set allow_untested_version = \"{minor}\" in [cluster]");
    }
    Finding::error(path, format!("Kubernetes {version} is not supported"), help)
}

/// Returns the containerd versions that work with a minor version of Kubernetes when `containerd` does not.
/// [`CONTAINERD_2_FROM`] is the first minor version that does not work with containerd 1.
fn containerd_for(minor: u32, containerd: &str) -> Option<&'static str> {
    // Another rule reports a text that is not a version.
    let mut parts = containerd.split('.').map_while(|p| p.parse::<u32>().ok());
    let release = (parts.next()?, parts.next()?);
    match minor {
        CONTAINERD_2_FROM.. => (release.0 < 2).then_some("2.0 or newer"),
        CRI_V1_ONLY_FROM_MINOR.. => (release < (1, 6)).then_some("1.6 or newer"),
        CRI_V1_FROM_MINOR.. => None,
        _ => (release.0 >= 2).then_some("1.6 or 1.7"),
    }
}

fn check_release(path: Path, release: Option<&str>, found: &mut Vec<Finding>) {
    if let Some(text) = release.filter(|r| !is_release(r)) {
        found.push(Finding::error(
            path,
            format!("\"{}\" is not a release", shown(text)),
            "write it as major.minor.patch without a leading v, like \"2.1.4\"",
        ));
    }
}
