//! The defaults of the catalogue that a site's values replace as a whole. Helm would merge both.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::core::limits::yaml;

/// The operator of Calico refuses more than one method in each of these tables of `installation.calicoNetwork`.
const ADDRESS_DETECTION: [&str; 2] = ["nodeAddressAutodetectionV4", "nodeAddressAutodetectionV6"];

/// The defaults without the tables for which the documents in `own` have an alternative.
pub(super) fn without_replaced(defaults: &BTreeMap<String, Value>, own: &[String]) -> BTreeMap<String, Value> {
    let mut defaults = defaults.clone();
    let network = defaults.get_mut("installation").and_then(|installation| installation.get_mut("calicoNetwork"));
    let Some(Value::Object(network)) = network else { return defaults };

    // Helm reports a document that is unreadable.
    for values in own.iter().filter_map(|text| yaml::from_str::<Value>(text).ok()) {
        for table in ADDRESS_DETECTION {
            if values["installation"]["calicoNetwork"].get(table).is_some() {
                network.remove(table);
            }
        }
    }
    defaults
}
