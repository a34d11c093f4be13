//! The JSON Schema of the inventory, generated from its types.

use super::model::Inventory;

/// The JSON Schema (draft 2020-12) of an inventory.
#[must_use]
pub fn schema() -> serde_json::Value {
    schemars::schema_for!(Inventory).to_value()
}
