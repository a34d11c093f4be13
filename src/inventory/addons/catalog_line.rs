//! The line of an inventory that selects a component of the catalogue.

use serde_json::Value;

use super::catalog::CatalogEntry;

/// The line of `[platform]` that selects the component, with its required settings.
#[must_use]
pub fn component_line(entry: &CatalogEntry) -> String {
    let CatalogEntry { name, layer, settings, .. } = entry;
    let required: Vec<String> = settings
        .iter()
        .filter(|(_, setting)| setting.required)
        .map(|(name, setting)| format!(", {name} = {}", as_toml(&setting.example)))
        .collect();
    if required.is_empty() {
        format!("{layer} = \"{name}\"")
    } else {
        format!("{layer} = {{ name = \"{name}\"{} }}", required.concat())
    }
}

/// A value as it is written in an inventory, on one line. JSON and TOML write texts, numbers and booleans in the same
/// way.
#[must_use]
pub fn as_toml(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(as_toml).collect::<Vec<_>>().join(", ")),
        Value::Object(table) => {
            let parts: Vec<String> = table.iter().map(|(key, value)| format!("{key} = {}", as_toml(value))).collect();
            format!("{{ {} }}", parts.join(", "))
        }
        _ => value.to_string(),
    }
}
