//! Copies the keys of a site that their decisions allow.

use serde_json::Value;

use super::changes::{below, item_name};
use super::decisions::{Decision, KERNEL, decision};
use super::draft::Draft;
use super::settings::portable_settings;

/// The first step: all others change what this one has copied.
pub(super) fn copy_allowed_keys(draft: &mut Draft<'_>) {
    let site = draft.site;
    draft.lab = copy_table(draft, "", "", &site.written);
}

/// The allowed keys of a table, or of each table in a list. `table` has the decisions, and `key` is the place.
fn copy_table(draft: &mut Draft<'_>, table: &str, key: &str, value: &Value) -> Value {
    match value {
        Value::Array(items) => {
            let copy = |(index, item)| copy_table(draft, table, &below(key, &item_name(item, index)), item);
            items.iter().enumerate().map(copy).collect()
        }
        Value::Object(entries) => {
            let copy = |(name, value): (&String, _)| Some((name.clone(), copy_key(draft, table, key, name, value)?));
            entries.iter().filter_map(copy).collect()
        }
        // An item of `ignore_images` may be a string in place of a table.
        other => other.clone(),
    }
}

/// The lab's value for the key `name` of the table at `parent`. `None` when it is not copied.
fn copy_key(draft: &mut Draft<'_>, table: &str, parent: &str, name: &str, value: &Value) -> Option<Value> {
    let key = below(parent, name);
    let reason = match decision(table, name)? {
        Decision::Keep => return Some(value.clone()),
        Decision::WithOwnKernel if draft.target.options.vm => return Some(value.clone()),
        Decision::Settings => return portable_settings(draft, &key, value),
        Decision::Values => return Some(draft.without_addresses(parent, name, value)),
        Decision::Table => return Some(copy_table(draft, &below(table, name), &key, value)),
        Decision::Like(other) => return Some(copy_table(draft, other, &key, value)),
        Decision::EachLike(other) => {
            let copy =
                |(name, value): (&String, _)| (name.clone(), copy_table(draft, other, &below(&key, name), value));
            return Some(value.as_object()?.iter().map(copy).collect());
        }
        Decision::Components => return None,
        Decision::WithOwnKernel => KERNEL,
        Decision::Omit(reason) | Decision::Replace(reason) => reason,
    };
    draft.explain(&key, reason);
    None
}
