//! The variant of a component, which one of its settings selects. With it, a component can move to a new API of its
//! chart, and existing inventories keep their bundles and their objects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::checks::ComponentCheck;
use super::declared::Ready;
use crate::core::version::Release;

/// What replaces the keys of the same names in a component.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variant {
    /// The default version of the chart, and the oldest one that an inventory may name.
    pub version: String,
    #[serde(default)]
    pub ready: Vec<Ready>,
    #[serde(default)]
    pub checks: Vec<ComponentCheck>,
    #[serde(default)]
    pub objects: Vec<Value>,
    /// For a setting, the values that its placeholder spells differently than the inventory.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub spellings: BTreeMap<String, BTreeMap<String, String>>,
}

impl Variant {
    /// Whether it needs a newer chart than this one.
    pub(super) fn is_newer_than(&self, version: &str) -> bool {
        matches!((self.version.parse::<Release>(), version.parse::<Release>()), (Ok(own), Ok(other)) if own > other)
    }

    /// Applies `spellings` to the values of the settings.
    pub(super) fn respell(&self, settings: &mut BTreeMap<&str, Value>) {
        for (name, value) in settings {
            if let Some(spelling) = self.spellings.get(*name).and_then(|all| all.get(value.as_str()?)) {
                *value = spelling.as_str().into();
            }
        }
    }
}
