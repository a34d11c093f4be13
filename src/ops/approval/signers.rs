//! The signers of bundles. The inventory may travel on the same medium as a bundle, so the cluster keeps its signers. A
//! bundle has the signatures that its inventory requires, so the inventory is compared with that record.

use super::record::read;
use crate::bundle::{Policy, check_signatures, valid_signers};
use crate::cluster::facts::{Facts, observe};
use crate::core::error::{Error, Result};
use crate::core::node_paths::SIGNERS_FILE;
use crate::host::Probe;
use crate::inventory::{Inventory, Trust};
use crate::ops::{Content, Env, Hosts};

/// The signers of the inventory who have signed the bundle.
pub(in crate::ops) fn bundle_signers(env: &Env, inv: &Inventory, bundle: &dyn Content) -> Result<Vec<String>> {
    let (data, policy) = (bundle.manifest().to_canonical_json(), Policy::of(&inv.trust)?);
    Ok(valid_signers(&check_signatures(data.as_bytes(), &bundle.signatures()?, &policy, env.now().date_naive())))
}

/// Compares the inventory with the record of the cluster. Control planes decide; other hosts only when no control plane
/// of the cluster answers, so that a worker cannot prevent a change. Returns a note for the journal when
/// `--replace-signers` overrides the record.
///
/// Errors (`Refused`): the inventory accepts bundles that the record refuses, or the record is damaged.
pub(super) async fn compare_signers(
    env: &Env,
    inv: &Inventory,
    hosts: &Hosts,
    facts: &Facts,
) -> Result<Option<String>> {
    let is_ours =
        |name: &String| facts.hosts.get(name).is_some_and(|h| h.state.claim.as_ref() == Some(&inv.cluster.name));
    let mut keepers: Vec<String> = inv.control_planes().into_iter().map(|node| node.name).filter(is_ours).collect();
    if keepers.is_empty() {
        keepers = hosts.keys().filter(|name| is_ours(name)).cloned().collect();
    }

    let probe = Probe::Content(SIGNERS_FILE.into());
    let probes = keepers.into_iter().map(|name| (name, vec![probe.clone()])).collect();
    for (name, answers) in observe(hosts, &probes, env.probing.concurrency).await? {
        let differences = match read::<Trust>(answers.get(&probe)) {
            None => continue,
            Some(Some(recorded)) if !recorded.signers.is_empty() => inv.trust.beyond(&recorded),
            Some(_) => vec!["the file is damaged or cannot be read".to_owned()],
        };
        if differences.is_empty() {
            continue;
        }

        let Some(reason) = &env.replace_signers else { return Err(refusal(&name, &differences)) };
        return Ok(Some(format!(
            "replaces the signers of the cluster for the reason {reason:?}: {}",
            differences.join("; ")
        )));
    }
    Ok(None)
}

fn refusal(host: &str, differences: &[String]) -> Error {
    Error::refused(format!(
        "the inventory may accept bundles that {SIGNERS_FILE} on {host} refuses; nothing was changed:\n  {}",
        differences.join("\n  ")
    ))
    .hint("confirm [trust] with its owners through another channel than the medium of the bundle, then add --replace-signers REASON")
}
