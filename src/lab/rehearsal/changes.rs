//! The differences between the inventories of a site and of its lab. They come from a comparison, so none is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use serde_json::Value;

use crate::core::escape::comment;

/// Why the lab differs, by key.
pub(super) type Reasons = BTreeMap<String, String>;

/// A key in which a lab differs from its site. It contains no value of the site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    key: String,
    /// "omitted", "replaced" or "added".
    change: &'static str,
    reason: String,
}

impl Change {
    /// The key with its tables, like `dns.forwarders`. An item of a list has its name in it.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:8} {}: {}", self.change, comment(&self.key), comment(&self.reason))
    }
}

/// The key `name` of a table.
pub(super) fn below(table: &str, name: &str) -> String {
    if table.is_empty() { name.to_owned() } else { format!("{table}.{name}") }
}

/// What identifies an item of a list in a key.
pub(super) fn item_name(item: &Value, index: usize) -> String {
    match (item["namespace"].as_str(), item["name"].as_str()) {
        (Some(namespace), Some(name)) => format!("{namespace}/{name}"),
        (None, Some(name)) => name.to_owned(),
        (_, None) => index.to_string(),
    }
}

/// The changes from `before` to `after`. A key with a reason is one change, whatever it contains. Other values that
/// differ get `other_reason`.
pub(super) fn compare(before: &Value, after: &Value, reasons: &Reasons, other_reason: &str) -> Vec<Change> {
    let mut comparison = Comparison { reasons, other_reason, changes: Vec::new() };
    comparison.add("", before, after);
    comparison.changes
}

struct Comparison<'a> {
    reasons: &'a Reasons,
    other_reason: &'a str,
    changes: Vec<Change>,
}

impl Comparison<'_> {
    fn add(&mut self, key: &str, before: &Value, after: &Value) {
        if before == after {
            return;
        }

        let reason = self.reasons.get(key).map(String::as_str);
        if let (None, Some(old), Some(new)) = (reason, parts(before), parts(after)) {
            for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                let [old, new] = [&old, &new].map(|parts| parts.get(name).copied().unwrap_or(&Value::Null));
                self.add(&below(key, name), old, new);
            }
            return;
        }

        let change = match (before, after) {
            (Value::Null, _) => "added",
            (_, Value::Null) => "omitted",
            _ => "replaced",
        };
        self.changes.push(Change { key: key.to_owned(), change, reason: reason.unwrap_or(self.other_reason).into() });
    }
}

/// The keys of a table or the items of a list of tables. `None` for any other value that exists.
fn parts(value: &Value) -> Option<BTreeMap<String, &Value>> {
    match value {
        Value::Null => Some(BTreeMap::new()),
        Value::Object(table) => Some(table.iter().map(|(name, value)| (name.clone(), value)).collect()),
        Value::Array(items) if items.iter().all(Value::is_object) => {
            let named: BTreeMap<String, &Value> =
                items.iter().enumerate().map(|(index, item)| (item_name(item, index), item)).collect();
            (named.len() == items.len()).then_some(named)
        }
        _ => None,
    }
}
