//! Connects to a fleet in which some workers are always down.

use futures::StreamExt as _;

use super::env::{Env, together};
use crate::core::JOINED_FILE;
use crate::core::error::{Error, Result};
use crate::core::ranges::compress;
use crate::host::Probe;
use crate::inventory::{Inventory, Node, UNREACHABLE};
use crate::ops::survey::Hosts;

/// What a command needs of a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// The command is not about the worker.
    Untouched,
    /// The command continues without it only with `--skip-unreachable`.
    Needed,
    /// The command always continues without it.
    Optional,
}

impl Env {
    /// Whether the command may continue without workers that do not answer.
    pub(in crate::ops) fn tolerates(&self, need: Need) -> bool {
        need == Need::Optional || need == Need::Needed && self.skip_unreachable
    }

    /// Connects to these nodes, without the workers that do not answer and may be skipped.
    ///
    /// Errors: another host does not answer; (`Refused`) more workers do not than the inventory allows.
    pub async fn connect_fleet(&self, inv: &Inventory, nodes: &[Node], need: Need) -> Result<Hosts> {
        let (mut hosts, mut errors) = self.connect_some(nodes).await;
        if self.tolerates(need) {
            errors.extend(self.silent(inv, &hosts).await);
        }
        let is_worker = |error: &Error| error.host().is_some_and(|host| inv.may_skip(host));
        let (outside, errors): (Vec<Error>, Vec<Error>) =
            errors.into_iter().partition(|e| is_worker(e) && e.host().is_some_and(|host| inv.is_outside(host)));
        let are_workers = errors.iter().all(is_worker);
        if !(errors.is_empty() || are_workers && self.tolerates(need)) {
            let error = together(errors, nodes.len());
            let hint =
                "to continue without a worker, set `maintenance = \"REASON\"` for its host, or pass --skip-unreachable";
            let of_member =
                "if a control plane of a running cluster is lost for good, run `provision node remove NAME`";
            // A restore has another remedy.
            let is_removable = need != Need::Optional && inv.control_planes().len() > 1 && !error.is_refused_login();

            return Err(match (are_workers, is_removable) {
                (true, _) => error.hint(hint),
                (false, true) => error.hint(of_member),
                (false, false) => error,
            });
        }
        within_share(inv, &errors, need)?;
        for error in errors.iter().chain(&outside) {
            self.warn(error.in_short());
            hosts.remove(error.host().unwrap_or_default());
        }
        Ok(hosts)
    }

    /// The errors of the connected workers that do not answer now.
    pub(super) async fn silent(&self, inv: &Inventory, hosts: &Hosts) -> Vec<Error> {
        let workers = hosts.iter().filter(|(name, _)| inv.may_skip(name) && !inv.skips(name));
        let probing = workers.map(|(name, host)| async move {
            host.probe(&[Probe::File(JOINED_FILE.into())]).await.err().map(|error| error.on(name))
        });
        let all = futures::stream::iter(probing).buffered(self.probing.concurrency.max(1));
        all.filter_map(std::future::ready).collect().await
    }
}

/// Errors (`Refused`): with the hosts of these errors, more workers do not answer than the inventory allows.
pub(super) fn within_share(inv: &Inventory, errors: &[Error], need: Need) -> Result<()> {
    let before = inv.selection.skipped().iter().filter(|(_, why)| *why == UNREACHABLE).map(|(name, _)| name.as_str());
    let names: Vec<&str> = before.chain(errors.iter().filter_map(Error::host)).collect();
    let workers = inv.hosts.iter().filter(|host| host.role.is_worker()).count();
    let (count, most) = (names.len(), inv.preflight.max_unreachable.of(workers));
    if errors.is_empty() || need == Need::Optional || count <= most {
        return Ok(());
    }
    let names = compress(names);
    Err(Error::refused(format!("{count} of {workers} workers do not answer ({names}), and {most} may be skipped"))
        .hint("check the network to them; or set `maintenance` for them, or increase preflight.max_unreachable"))
}

/// Skips those of the workers that are not connected, unless the command is not about them.
pub fn skip_absent(inv: &mut Inventory, hosts: &Hosts, need: impl Fn(&str) -> Need) {
    let names = inv.hosts.iter().map(|host| host.name.to_string());
    let absent: Vec<String> = names.filter(|name| !hosts.contains_key(name) && need(name) != Need::Untouched).collect();
    let (outside, others): (Vec<&String>, Vec<&String>) = absent.iter().partition(|name| inv.is_outside(name));
    inv.skip(outside, crate::inventory::OUTSIDE_LIMIT);
    inv.skip(others, UNREACHABLE);
}
