//! Removes the secrets from all that was collected, and replaces addresses and names.

use std::collections::BTreeSet;

use super::aliases::Aliases;
use super::archive::{Archive, Searched};
use super::collect::Evidence;
use super::item::State;
use super::secrets::Secrets;
use super::{known, objects};
use crate::core::error::{Context as _, Result};
use crate::inventory::Inventory;

/// The most characters of the reason for a missing item.
const REASON: usize = 600;

/// Returns the content of the archive. A value that is found as a secret in one item is removed from all of them.
///
/// Errors: none that depend on what hosts have answered.
pub fn clean(mut evidence: Evidence, inv: &Inventory, mut aliases: Option<&mut Aliases>) -> Result<Archive> {
    let failed = || "failed to describe the inventory".to_owned();
    let (mut secrets, mut json) = (Secrets::new()?, serde_json::to_value(inv).context(failed)?);
    known::secrets_of_inventory(inv, &json, &mut secrets);
    if let Some(aliases) = &mut aliases {
        known::names_of_inventory(inv, &json, aliases);
        add_names(&evidence, aliases);
    }
    known::shown(&mut json);
    evidence.add(
        "inventory.yaml",
        "the inventory, without values, commands and files",
        yaml_serde::to_string(&json).context(failed),
    );
    let mut items = evidence.items;
    for mut source in evidence.secrets {
        if !source.path.starts_with("cluster/") {
            secrets.learn(&source.text);
        } else if !known::secrets_of_api(&source.text, &mut secrets) {
            source = source.failed("the answer is not JSON");
        }
        if source.state != State::Complete {
            source.text.clear();
            source.reason = format!("not all of these secrets were searched for: {}", source.reason);
            source.state = State::Missing;
            items.push(source);
        }
    }
    items.iter_mut().for_each(|item| objects::strip(item, &mut secrets));
    // The words of a command are ours or were checked, and name keys without their values.
    let found: Vec<_> = items.iter().map(|item| [secrets.learn(&item.text), secrets.learn(&item.reason)]).collect();
    let (search, finder) = (secrets.search()?, aliases.as_ref().map(|aliases| aliases.finder()).transpose()?);
    let mut cleaned = |text: &str, found| {
        let (text, places) = search.remove(text, found);
        match aliases.as_mut().zip(finder.as_ref()) {
            Some((aliases, finder)) => (aliases.replace(finder, &text), places),
            None => (text, places),
        }
    };
    let mut paths = BTreeSet::new();
    for (item, [in_text, in_reason]) in items.iter_mut().zip(found) {
        let (text, places) = cleaned(&item.text, in_text);
        (item.text, item.removed) = (text, item.removed + places);
        item.reason = cleaned(&item.reason, in_reason).0.trim().chars().take(REASON).collect();
        item.source = cleaned(&item.source, Vec::new()).0;
        item.path = cleaned(&item.path, Vec::new()).0;
        while item.state != State::Missing && !paths.insert(item.path.clone()) {
            item.path.push('_');
        }
    }
    items.sort_by(|a, b| a.path.cmp(&b.path));
    let cluster = cleaned(&inv.cluster.name, Vec::new()).0;
    let searched = Searched { values: secrets.count(), all: !secrets.is_full };
    Ok(Archive { cluster, items, searched, anonymized: finder.is_some() })
}

/// Adds the names of operators, and those that hosts have for themselves and their domains.
fn add_names(evidence: &Evidence, aliases: &mut Aliases) {
    evidence.names.iter().for_each(|name| aliases.add("name", name));
    for item in &evidence.items {
        let lines = item.text.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace());
        if item.path.ends_with("/files/etc/resolv.conf") {
            let searched = lines.filter_map(|mut words| matches!(words.next()?, "search" | "domain").then_some(words));
            searched.flatten().take(32).for_each(|name| aliases.add("name", name));
        } else if item.path.ends_with("/files/etc/hosts") {
            let names =
                lines.flat_map(|words| words.skip(1)).filter(|name| !name.starts_with("ip6-") && name.len() > 2);
            names.take(10_000).for_each(|name| aliases.add("name", name));
        } else if item.path.ends_with("/hostname.txt") {
            lines.flatten().take(1).for_each(|name| aliases.add("name", name));
        }
    }
}
