//! The states of objects that must hold before a node is drained, like healthy volumes.

use serde::Deserialize;
use serde_json::Value;

use crate::cluster::api::{Api, ApiPath, Page, Resource, excerpt};
use crate::core::error::Result;
use crate::inventory::{Inventory, TurnCondition};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Group {
    preferred_version: Version,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    group_version: String,
}

/// The conditions of the components, and those of the inventory.
pub fn conditions(inv: &Inventory) -> Vec<&TurnCondition> {
    inv.platform.entries().flat_map(|entry| &entry.conditions).chain(&inv.upgrade.conditions).collect()
}

/// A sentence for each object that violates the condition.
pub async fn violations(api: Api<'_>, condition: &TurnCondition) -> Result<Vec<String>> {
    let mut objects = 0;
    let mut violations = Vec::new();

    if let Some(path) = path_of(api, condition).await? {
        let check = |page: Page<Value>| {
            objects += page.items.len();
            violations.extend(page.items.iter().filter_map(|object| violation(condition, object)));
        };
        api.pages(&path, check).await?;
    }

    if objects == 0 && !condition.optional {
        violations.push(format!("the cluster has no {}", condition.resource));
    }
    Ok(violations)
}

/// `None` when the cluster does not have the API group.
async fn path_of(api: Api<'_>, condition: &TurnCondition) -> Result<Option<ApiPath>> {
    let (plural, group) = condition.resource.split_once('.').unwrap_or_default();
    let Some(group) = api.get::<Group>(&ApiPath::of_versions(group)).await? else { return Ok(None) };

    let resource = Resource { api_version: &group.preferred_version.group_version, plural };
    Ok(Some(condition.namespace.as_ref().map_or_else(|| resource.all(), |namespace| resource.within(namespace))))
}

fn violation(condition: &TurnCondition, object: &Value) -> Option<String> {
    if !condition.when.iter().all(|(field, value)| text_at(object, field).as_ref() == Some(value)) {
        return None;
    }

    let (what, state, is_healthy) = match (&condition.condition, &condition.field) {
        (Some(kind), _) => {
            let mut all = object["status"]["conditions"].as_array().into_iter().flatten();
            let state = all.find(|one| one["type"] == *kind).and_then(|one| text_at(one, "status"));
            let is_true = state.as_deref() == Some("True");
            (kind.as_str(), state, is_true)
        }
        (None, field) => {
            let field = field.as_deref().unwrap_or_default();
            let state = text_at(object, field);
            let is_listed = state.as_ref().is_some_and(|state| condition.values.contains(state));
            (field, state, is_listed)
        }
    };

    let name = text_at(object, "metadata.name").unwrap_or_default();
    let state = state.unwrap_or_else(|| "not set".to_owned());
    (!is_healthy).then(|| excerpt(&format!("{what} of {}/{name} is {state}", condition.resource)))
}

/// The text, the number or the boolean at a path like `status.state`.
fn text_at(object: &Value, field: &str) -> Option<String> {
    match field.split('.').fold(object, |value, key| &value[key]) {
        Value::String(text) => Some(text.clone()),
        scalar @ (Value::Bool(_) | Value::Number(_)) => Some(scalar.to_string()),
        _ => None,
    }
}
