//! The workers that an operation leaves alone.

use std::collections::{BTreeMap, BTreeSet};

use super::host::Host;
use super::selection::HostSelection;
use crate::core::error::{Error, Result};
use crate::core::ranges::{compress, expand};
use crate::inventory::file::redact::shown;
use crate::inventory::model::Inventory;

/// Why a host is skipped that `--limit` does not select.
pub const OUTSIDE_LIMIT: &str = "outside --limit";
/// Why a worker is skipped that does not answer.
pub const UNREACHABLE: &str = "unreachable";

impl Inventory {
    /// Whether the cluster works without this host: it is a worker, and runs no member of etcd.
    #[must_use]
    pub fn may_skip(&self, name: &str) -> bool {
        self.hosts.iter().any(|host| host.name == name && host.role.is_worker()) && !self.etcd.runs_on(name)
    }

    /// Skips those of the hosts that [may be skipped](Self::may_skip). A host keeps its first reason.
    pub fn skip<'a>(&mut self, names: impl IntoIterator<Item = &'a String>, why: &str) {
        for name in names {
            if self.may_skip(name) {
                self.selection.skip(name, why);
            }
        }
    }

    /// Whether the operation leaves this host alone.
    #[must_use]
    pub fn skips(&self, name: &str) -> bool {
        self.selection.skipped().contains_key(name)
    }

    /// Whether `--limit` does not select this host.
    #[must_use]
    pub fn is_outside(&self, name: &str) -> bool {
        self.selection.limit().is_some_and(|chosen| !chosen.contains(name))
    }

    pub(in crate::inventory) fn skip_maintenance(&mut self) {
        let reason =
            |host: &Host| Some((host.name.to_string(), format!("maintenance: {}", host.maintenance.as_ref()?)));
        self.selection = HostSelection::skipping(self.hosts.iter().filter_map(reason).collect());
    }

    /// The hosts that these words select. Each word is a list, separated by commas, of names of hosts, ranges of them,
    /// pools, and the roles `control-plane` and `worker`.
    ///
    /// Errors (`Invalid`): one of them selects no host.
    pub fn select(&self, words: &[String]) -> Result<BTreeSet<String>> {
        let mut all = BTreeSet::new();
        for item in words.iter().flat_map(|word| items(word)) {
            let wrong = |why: String| {
                Error::invalid(format!("{why}; nothing was changed"))
                    .hint("name hosts, ranges like w[01-05], pools, `control-plane` or `worker`")
            };
            let names = expand(item).map_err(|why| wrong(format!("failed to read \"{}\": {why}", shown(item))))?;
            for name in names.unwrap_or_else(|| vec![item.to_owned()]) {
                let is_host = self.hosts.iter().any(|host| host.name == name);
                let is_meant = |host: &&Host| match name.as_str() {
                    _ if is_host => host.name == name,
                    _ if self.pools.contains_key(&name) => host.pool.as_ref() == Some(&name),
                    "control-plane" => !self.may_skip(&host.name),
                    "worker" => self.may_skip(&host.name),
                    _ => false,
                };
                let found: Vec<String> = self.hosts.iter().filter(is_meant).map(|host| host.name.to_string()).collect();
                if found.is_empty() {
                    return Err(wrong(format!("\"{}\" selects no host of the inventory", shown(&name))));
                }
                all.extend(found);
            }
        }
        Ok(all)
    }

    /// Limits the operation to the hosts that these words select. The other workers are skipped, unless the control planes
    /// are selected: then they need the images of the DaemonSets that change. The hosts of the built-in registry have its CA.
    ///
    /// Errors: as [`Self::select`]; (`Refused`) the words select only a part of the control planes and hosts of etcd.
    pub fn limit(&mut self, words: &[String]) -> Result<()> {
        let chosen = self.select(words)?;
        let (inside, outside): (Vec<String>, Vec<String>) =
            self.hosts.iter().map(|host| host.name.to_string()).partition(|name| chosen.contains(name));
        let core = |names: &[String]| compress(names.iter().map(String::as_str).filter(|name| !self.may_skip(name)));
        let (with, without) = (core(&inside), core(&outside));
        if !with.is_empty() && !without.is_empty() {
            let message =
                format!("--limit splits the control plane: it has {with}, and not {without}; nothing was changed");
            return Err(Error::refused(message).hint("add `control-plane` to --limit, or name only workers"));
        }
        if with.is_empty() {
            let others: Vec<&String> = outside.iter().filter(|name| !self.registry.is_served_by(name)).collect();
            self.skip(others, OUTSIDE_LIMIT);
        }
        self.selection.limit_to(chosen);
        Ok(())
    }
}

/// A line for each reason, like `w[01-03] (unreachable)`.
#[must_use]
pub fn skipped_lines(skipped: &BTreeMap<String, String>) -> Vec<String> {
    let mut by_reason: BTreeMap<&String, Vec<&str>> = BTreeMap::new();
    skipped.iter().for_each(|(name, why)| by_reason.entry(why).or_default().push(name));
    by_reason.into_iter().map(|(why, names)| format!("{} ({why})", compress(names))).collect()
}

/// Splits at the commas that are not in a range.
fn items(word: &str) -> impl Iterator<Item = &str> {
    let mut is_in_range = false;
    let ends = move |c: char| {
        is_in_range = c == '[' || is_in_range && c != ']';
        c == ',' && !is_in_range
    };
    word.split(ends).map(str::trim)
}
