//! The defaults of the catalogue that a site's values replace as a whole. Helm would merge both.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::core::limits::yaml;

/// The value at a path like "a.b" in the last of these documents that has one. Helm reports one that is unreadable.
pub(super) fn last_value(documents: &[String], path: &str) -> Option<Value> {
    let mut documents = documents.iter().rev().filter_map(|text| yaml::from_str::<Value>(text).ok());
    documents.find_map(|values| values.pointer(&pointer(path)).cloned())
}

/// The defaults without those of the tables `replaced` that the documents in `own` have too.
pub(super) fn without_replaced(defaults: &BTreeMap<String, Value>, replaced: &[String], own: &[String]) -> Value {
    let mut defaults = json!(defaults);
    for path in replaced {
        let pointer = pointer(path);
        let (parent, key) = pointer.rsplit_once('/').unwrap_or_default();
        if let Some(Value::Object(parent)) = defaults.pointer_mut(parent)
            && last_value(own, path).is_some()
        {
            parent.remove(key);
        }
    }
    defaults
}

fn pointer(path: &str) -> String {
    format!("/{}", path.replace('.', "/"))
}
