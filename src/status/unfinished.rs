//! The operations that have started on the hosts and not ended.

use std::collections::BTreeSet;

use super::input::StatusInput;
use crate::cluster::rotation::{self, continue_with};
use crate::cluster::state::NodeState;

/// The states of the hosts that record an operation for the whole cluster. A worker does not speak for the cluster.
fn states<'a>(seen: &'a StatusInput<'_>) -> impl Iterator<Item = &'a NodeState> {
    let speaks = |name: &str| !seen.inv.may_skip(name) && seen.facts.is_claimed(seen.inv, name);
    seen.facts.hosts.iter().filter(move |(name, _)| speaks(name)).map(|(_, host)| &host.state)
}

/// A sentence for each operation, with the command that continues it.
pub(super) fn unfinished(seen: &StatusInput<'_>) -> Vec<String> {
    let restore = seen.facts.rebuild(seen.inv).map(|rebuild| format!("{}: {}", rebuild.unfinished(), rebuild.remedy()));
    let renewal = states(seen).any(|state| state.renewing);
    let renewal = renewal.then(|| "a renewal of certificates has not ended: run `provision certs renew`".into());
    let names: BTreeSet<&str> = states(seen).filter_map(|state| state.rotation.as_deref()).collect();
    // The name comes from a host, and the operator may copy the command into a shell.
    let rotations = names.into_iter().map(|name| match name.chars().all(|c| c.is_ascii_lowercase() || c == '-') {
        true => format!("{}: run `{}`", rotation::unfinished(name), continue_with(name)),
        false => "a rotation with an unknown name has not ended: see /etc/kubernetes/pki on the control planes".into(),
    });
    let is_adopting = seen.facts.hosts.values().any(|host| host.adoption.is_pending())
        || seen.facts.awaiting_takeover(seen.inv).next().is_some();
    let adoption = is_adopting.then(|| "the adoption has not ended: run `provision apply`".into());
    restore.into_iter().chain(renewal).chain(adoption).chain(rotations).collect()
}
