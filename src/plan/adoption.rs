//! The parts of a plan that take over the nodes of a kubeadm cluster. The turn of each node is in
//! [`super::settings`]. Pure.

use super::desired::HostSteps;
use super::input::Input;
use super::steps::Steps;
use crate::action::{self, Action};
use crate::bundle::{ArtifactKind, BundleManifest};
use crate::cluster::facts::{ADOPTING_FILE, Facts};
use crate::cluster::kubeadm::API_PORT;
use crate::cluster::state::plain_version;
use crate::core::error::{Error, Result};
use crate::core::version::Release;
use crate::core::{JOINED_FILE, PhaseId};
use crate::inventory::{EndpointMode, Inventory, Node};

/// Whether the plan takes this node over.
pub(super) fn adopts(facts: &Facts, node: &Node) -> bool {
    facts.hosts.get(&node.name).is_some_and(|host| host.adoption.is_pending())
}

/// Adds the records that must come before the claim: a claimed host without the record of its join may be reset.
pub(super) fn begin(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) {
    if !adopts(input.facts, node) {
        return;
    }
    for (what, path, why) in [
        ("adopting", ADOPTING_FILE, "records that the node has not had its turn of the adoption"),
        ("member", JOINED_FILE, "records that the host is a member, so that no plan resets it"),
    ] {
        let file =
            action::WriteFile { path: path.into(), content: format!("{}\n", input.inv.cluster.name), mode: 0o644 };
        steps.add(PhaseId::Prepare, what, Action::WriteFile(file), why);
    }
}

/// Adds the steps after which no control plane of `planes` needs another one to reach the API.
pub(super) fn own_api_servers(input: &Input<'_>, planes: &[Node], steps: &mut Steps) {
    for node in planes.iter().filter(|node| moves_endpoint(input, node)) {
        let url = format!("https://{}", std::net::SocketAddr::new(node.address, API_PORT));
        let (action, why) =
            (Action::UseOwnApiServer(action::UseOwnApiServer { url }), "any other control plane may fail");
        steps.add(PhaseId::SettingsControlPlane, &node.name, "kubeconfigs", action, why);
    }
}

/// Adds the step that names the new endpoint to joining hosts. All API servers must have it in their certificates.
pub(super) fn publish_endpoint(input: &Input<'_>, api_host: &str, steps: &mut Steps) {
    if input.planes.iter().any(|node| moves_endpoint(input, node)) {
        let url = format!("https://{}", input.inv.api_endpoint().authority());
        let (action, why) =
            (Action::PublishEndpoint(action::PublishEndpoint { url }), "new nodes use their own balancer");
        steps.add(PhaseId::SettingsControlPlane, api_host, "endpoint", action, why);
    }
}

fn moves_endpoint(input: &Input<'_>, node: &Node) -> bool {
    input.inv.endpoint.mode == EndpointMode::Local && adopts(input.facts, node)
}

/// An adoption does not drain, so it replaces programs only by others of the same version.
///
/// Errors (`Refused`): the inventory or the bundle would change more than that.
pub(super) fn refuse_adoption(inv: &Inventory, bundle: &BundleManifest, facts: &Facts) -> Result<()> {
    let minor = |text: &str| text.parse::<Release>().ok().map(|release| (release.major(), release.minor()));
    let nodes: Vec<Node> = inv.nodes().into_iter().filter(|node| adopts(facts, node)).collect();
    let mut found = Vec::new();
    for node in &nodes {
        let (name, wanted) = (&node.name, inv.version_name());
        let Some((object, host)) = facts.nodes.require()?.named(name).zip(facts.hosts.get(name)) else {
            found.push(format!("the API does not list the node {name}"));
            continue;
        };
        let mut versions = host.upgrade.components.values().chain([&object.kubelet_version]);
        if let Some(has) = versions.find(|version| plain_version(version) != wanted) {
            found.push(format!("{name} runs Kubernetes {has}, and cluster.version is {wanted}"));
        }
        let new = host.arch().and_then(|arch| bundle.find(ArtifactKind::Archive, "containerd", arch));
        if let Some(new) = new.filter(|new| minor(&new.version) != minor(&object.runtime)) {
            found.push(format!("{name} runs {}, and the bundle has containerd {}", object.runtime, new.version));
        }
    }
    let is_theirs = matches!(inv.endpoint.mode, EndpointMode::External | EndpointMode::FirstNode | EndpointMode::Local);
    if !nodes.is_empty() && (!is_theirs || inv.platform.pod_network().is_some()) {
        found.push("endpoint.mode or platform.cni would replace the load balancer or the pod network".into());
    }
    if found.is_empty() {
        return Ok(());
    }
    Err(Error::refused(format!("the adoption is refused; nothing was changed:\n  {}", found.join("\n  ")))
        .hint("complete the adoption with the inventory that `provision adopt` wrote, and change it afterwards"))
}
