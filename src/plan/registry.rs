//! The steps of the built-in registry: its content, its service, and the trust of all hosts in its CA. Pure.

pub(super) mod mirrors;

use super::desired::{HostSteps, When};
use super::etcd::backup::{lacks_program, takes_backups};
use super::input::Input;
use super::model::StepId;
use crate::action;
use crate::action::Action;
use crate::bundle::{Artifact, ArtifactKind};
use crate::cluster::state::files::template::registry_unit;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{PROVISION_PROGRAM, REGISTRY_DIR, SERVED_BUNDLE};
use crate::core::{Digest, PhaseId};
use crate::inventory::{Inventory, Node, RegistryMode};

/// The unit of the registry.
pub(super) const REGISTRY_UNIT: &str = "provision-registry.service";

/// The steps of one host; none unless the registry is built in. They must come after the steps that copy blobs and
/// install programs.
pub(super) fn registry(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) -> Result<()> {
    let inv = input.inv;
    if inv.registry.mode != RegistryMode::Builtin {
        return Ok(());
    }
    let peers = peers(inv);
    let ca = peers.iter().find_map(|p| input.facts.hosts.get(p)?.registry_ca.clone());
    // Only skipped hosts may have the CA, and the nodes must not get another one.
    if peers.is_empty() || ca.is_none() && input.nodes.absent(inv).any(|o| inv.registry.is_served_by(&o.name)) {
        return Ok(());
    }
    if let Some(place) = peers.iter().position(|p| *p == node.name) {
        serve(input, node, steps, ca.as_ref())?;
        // The first host creates the CA, and the others copy it.
        let before = peers.iter().take(place).map(|p| identity_id(p)).collect::<Vec<_>>();
        steps.after_of(&identity_id(&node.name), before);
    }
    steps.add(
        PhaseId::Registry,
        "trust",
        Action::RegistryTrust(action::RegistryTrust { peers: peers.clone(), ca: ca.clone() }),
        "containerd verifies the registry with this CA",
    );
    let identities: Vec<StepId> = peers.iter().map(|p| identity_id(p)).collect();
    steps.after(identities.clone());
    if ca.is_none() {
        // The digest of the CA is unknown until the same run has created it.
        steps.when(When::AlwaysWith(identities));
    }
    Ok(())
}

fn peers(inv: &Inventory) -> Vec<String> {
    inv.registry.hosts.iter().filter(|name| !inv.skips(name)).cloned().collect()
}

fn identity_id(host: &str) -> StepId {
    StepId::new(PhaseId::Registry, host, "identity")
}

fn serve(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>, ca: Option<&Digest>) -> Result<()> {
    let inv = input.inv;
    let phase = PhaseId::Registry;
    let identity = Action::RegistryIdentity(action::RegistryIdentity {
        names: vec![node.name.clone(), node.address.to_string()],
        peers: peers(inv),
        ca: ca.cloned(),
    });
    steps.add(phase, "identity", identity, "the registry needs a certificate for this host");
    let file =
        |path: &str, content: String| Action::WriteFile(action::WriteFile { path: path.into(), content, mode: 0o644 });
    steps.add(
        phase,
        "content",
        file(SERVED_BUNDLE, input.parts.served_alone()),
        "list of the images that the registry serves",
    );
    let unit = format!("/etc/systemd/system/{REGISTRY_UNIT}");
    let listen = std::net::SocketAddr::new(node.address, inv.registry.port);
    steps.add(phase, "unit", file(&unit, registry_unit(listen)?), "the registry's unit");
    let service = Action::Unit(action::Unit {
        name: REGISTRY_UNIT.into(),
        enabled: true,
        active: Some(true),
        started_after: vec![PROVISION_PROGRAM.into(), SERVED_BUNDLE.into(), format!("{REGISTRY_DIR}/server.crt"), unit],
    });
    steps.add(phase, "service", service, "the registry must run with the installed files");
    Ok(())
}

/// The binary of this program, for a host that serves the registry or creates backups. `None` for every other host.
pub(super) fn program<'a>(
    input: &Input<'a>,
    node: &Node,
    arch: crate::inventory::Arch,
) -> Result<Option<(&'a Artifact, Action)>> {
    let backs_up = takes_backups(input.inv, node) && !lacks_program(input, arch);
    if !input.inv.registry.is_served_by(&node.name) && !backs_up {
        return Ok(None);
    }
    let artifact = input.parts.get(ArtifactKind::Binary, "provision", arch)?;
    let install = Action::InstallBlob(action::InstallBlob {
        digest: artifact.digest.clone(),
        path: PROVISION_PROGRAM.into(),
        mode: 0o755,
    });
    Ok(Some((artifact, install)))
}

/// The base URLs of the registry, one for each of its hosts.
pub(super) fn urls(inv: &Inventory) -> Result<Vec<String>> {
    let url = |name: &String| {
        let host = inv.hosts.iter().find(|h| h.name == *name);
        let host = host.ok_or_else(|| {
            Error::invalid(format!("[registry] hosts has {name}, which is not a host of the inventory"))
        })?;
        Ok(format!("https://{}", std::net::SocketAddr::new(host.address, inv.registry.port)))
    };
    inv.registry.hosts.iter().map(url).collect()
}
