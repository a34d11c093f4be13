//! Plans the installation of signed certificates on their nodes.

use std::collections::BTreeMap;
use std::path::Path;

use crate::action::execute::Context;
use crate::action::{self, Action};
use crate::cluster::kubeadm::{Authority, requests, signed};
use crate::cluster::state::{NodeKeys, node_keys, node_keys_probe};
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::NODE_KEYS;
use crate::inventory::{Inventory, Node};
use crate::ops::certificates::external::folder::{certificate, read_certificate};
use crate::plan::{HOW_TO_SIGN, Step};

/// The certificates of a host, each of them compared with its request.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Install {
    /// The host.
    host: String,
    /// The certificates and those of their CAs in PEM, by name.
    files: BTreeMap<String, String>,
}

/// What was installed on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installed {
    /// The host.
    pub host: String,
    /// The number of certificates, without those of the CAs.
    pub certificates: usize,
    /// When the first certificate expires, in seconds since the epoch.
    pub first_ends: i64,
}

/// Reads the certificates for these nodes from the directory `from`, and verifies them at the time `now` (seconds since
/// the epoch). Returns the steps that write them to the nodes. Control planes without the key for service account tokens
/// receive it from one that has it.
///
/// Errors (`Invalid`): certificates are missing or do not match their requests. The message lists all of them.
pub async fn install(ctx: &Context, nodes: &[Node], from: &Path, now: i64) -> Result<(Vec<Step>, Vec<Installed>)> {
    let mut found: BTreeMap<String, NodeKeys> = BTreeMap::new();
    let planes = ctx.inventory.control_planes();
    for node in nodes.iter().chain(&planes) {
        if !found.contains_key(&node.name) {
            let keys = node_keys(&ctx.probe(&node.name, node_keys_probe()).await?).map_err(|e| e.on(&node.name))?;
            found.insert(node.name.clone(), keys);
        }
    }
    let (mut all, mut reported, mut wrong) = (Vec::new(), Vec::new(), Vec::new());
    for node in nodes {
        let keys = found.get(&node.name).cloned().unwrap_or_default();
        let (install, installed, problems) = check_certificates(&ctx.inventory, node, &keys, from, now)?;
        all.push(install);
        reported.push(installed);
        wrong.extend(problems);
    }
    if !wrong.is_empty() {
        let lines: String = wrong.iter().map(|w| format!("\n  {w}")).collect();
        return Err(Error::invalid(format!("the certificates cannot be used; no node was changed:{lines}"))
            .hint("README.txt beside the requests describes each certificate; `provision certs csr` rewrites them"));
    }
    let planes: Vec<&Node> = planes.iter().filter(|p| nodes.iter().any(|n| n.name == p.name)).collect();
    let mut all: Vec<Step> = all.into_iter().flat_map(steps).collect();
    all.extend(share_service_accounts(&planes, &found)?);
    Ok((all, reported))
}

fn check_certificates(
    inv: &Inventory,
    node: &Node,
    keys: &NodeKeys,
    from: &Path,
    now: i64,
) -> Result<(Install, Installed, Vec<String>)> {
    let host = node.name.clone();
    let (mut files, mut wrong) = (BTreeMap::new(), Vec::new());
    let mut installed = Installed { host: host.clone(), certificates: 0, first_ends: i64::MAX };
    for request in requests(inv, node)? {
        let name = &request.name;
        let Some((path, text)) = read_certificate(from, &host, &request)? else {
            wrong.push(format!("{}: there is no such file", certificate(from, &host, &request).display()));
            continue;
        };
        let Some(asked) = keys.requests.get(name).filter(|_| keys.keys.contains(name)) else {
            wrong.push(format!("{}: {host} has no key for it ({})", path.display(), HOW_TO_SIGN[0]));
            continue;
        };
        let ca = request.authority.pem(inv).unwrap_or_default();
        match signed(&request, ca, asked, &text, now) {
            Ok(found) => {
                installed.certificates += 1;
                installed.first_ends = installed.first_ends.min(found.not_after);
                files.insert(name.clone(), found.pem);
            }
            Err(why) => wrong.push(format!("{}: {why}", path.display())),
        }
        files.insert(request.authority.name().into(), ca.to_owned());
    }
    Ok((Install { host, files }, installed, wrong))
}

/// The steps that write the certificates of a host. The CAs come first, so an interrupted run never leaves a certificate
/// without its CA.
fn steps(install: Install) -> impl Iterator<Item = Step> {
    let is_ca = |name: &str| Authority::ALL.iter().any(|a| a.name() == name);
    let (authorities, own): (Vec<_>, Vec<_>) = install.files.into_iter().partition(|(name, _)| is_ca(name));
    authorities.into_iter().chain(own).map(move |(name, content)| {
        let path = format!("{NODE_KEYS}/{name}.crt");
        let file = Action::WriteFile(action::WriteFile { path, content, mode: 0o644 });
        let why = "it matches its request and the node's key";
        Step::new(PhaseId::Certificates, &install.host, &name, file, why)
    })
}

/// The steps that give the key for service account tokens to the control planes without it.
fn share_service_accounts(planes: &[&Node], found: &BTreeMap<String, NodeKeys>) -> Result<Vec<Step>> {
    let has = |name: &String| found.get(name).is_some_and(NodeKeys::has_service_accounts);
    let lacking: Vec<&&Node> = planes.iter().filter(|n| !has(&n.name)).collect();
    if lacking.is_empty() {
        return Ok(Vec::new());
    }
    let none = || Error::refused("no control plane has a key for service account tokens").hint(HOW_TO_SIGN[0]);
    let from = found.keys().find(|name| has(name)).ok_or_else(none)?;
    let share = |node: &&Node| {
        let action = Action::ShareServiceAccounts(action::ShareServiceAccounts { from: from.clone() });
        let why = "all control planes sign service account tokens with one key";
        Step::new(PhaseId::Certificates, &node.name, "service-accounts", action, why)
    };
    Ok(lacking.into_iter().map(share).collect())
}
