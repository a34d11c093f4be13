//! The JSON Schema of the inventory, generated from its types.

use std::sync::LazyLock;

use super::model::Inventory;

/// The JSON Schema (draft 2020-12) of an inventory.
#[must_use]
pub fn schema() -> &'static serde_json::Value {
    static SCHEMA: LazyLock<serde_json::Value> = LazyLock::new(|| schemars::schema_for!(Inventory).to_value());
    &SCHEMA
}
