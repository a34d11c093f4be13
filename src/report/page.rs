//! A journal as one HTML page without external files, for an auditor. Pure.

use serde_json::json;

use super::journal::describe;
use crate::core::error::Result;
use crate::core::{Event, Outcome, page};
use crate::engine::Verified;
use crate::inventory::Inventory;

/// Returns the page: who changed what, and then every entry. `inv` is the inventory that the signer was checked with.
///
/// Errors: none that depend on the journal, because the template is a constant.
pub fn html(journal: &Verified, inv: Option<&Inventory>) -> Result<String> {
    let events = || journal.entries.iter().map(|entry| &entry.event);
    let texts = |wanted: fn(&Event) -> bool| events().filter(|e| wanted(e)).map(describe).collect::<Vec<_>>();
    let end = events().next_back().filter(|_| journal.ended);
    let mut titles = std::collections::BTreeMap::new();
    let mut changes = Vec::new();
    for entry in &journal.entries {
        match &entry.event {
            Event::StepStarted { step, title, .. } => _ = titles.insert(step, title),
            Event::StepEnded { step, host, outcome, .. } => {
                let title = titles.remove(step).unwrap_or(step);
                let error = match outcome {
                    Outcome::Changed => None,
                    Outcome::Failed { error } => Some(error),
                    Outcome::Unchanged | Outcome::Skipped { .. } => continue,
                };
                changes.push(json!({ "at": entry.at, "host": host, "title": title, "error": error }));
            }
            _ => {}
        }
    }
    let entries: Vec<_> = journal.entries.iter().map(|e| json!({ "at": e.at, "text": describe(&e.event) })).collect();
    let operator = inv.zip(journal.signer.as_ref()).and_then(|(inv, key)| inv.trust.operator(key));
    let context = json!({
        "operator": operator, "inventory": inv.is_some(), "torn": journal.torn,
        "header": journal.header, "head": journal.head, "signer": journal.signer.as_ref().map(ToString::to_string),
        "result": end.map(describe), "succeeded": matches!(end, Some(Event::Ended { ok: true, .. })),
        "approvals": texts(|e| matches!(e, Event::Approved(_))),
        "skipped": texts(|e| matches!(e, Event::HostSkipped { .. })),
        "logins": texts(|e| matches!(e, Event::LoggedIn { .. })),
        "unfinished": titles.iter().map(|(step, title)| format!("{step}: {title}")).collect::<Vec<_>>(),
        "changes": changes, "entries": entries,
    });
    page(include_str!("../../templates/journal.html.tera"), context)
}
