//! Validates the patterns of images in the settings of Kyverno. A pattern of `signed_images` that matches no image
//! switches the check of signatures off, and with `cel` the patterns become a part of expressions.

use serde_json::{Value, json};

use super::conflicts::kyverno_settings;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::model::Inventory;

const HELP: &str = "write the name of one image, with * and ? as wildcards, like \"registry.example.internal/*\"";

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let settings = kyverno_settings(inventory);
    let has_cel = settings["cel"] == true;

    for pattern in settings["signed_images"].as_array().into_iter().flatten() {
        found.extend(problem("signed_images", pattern, has_cel));
    }

    // A ClusterPolicy also reads Kyverno's operators in this setting, like `!` and `&`.
    if has_cel && let Some(allowed) = settings["allowed_images"].as_str() {
        for pattern in allowed.split('|') {
            found.extend(problem("allowed_images", &json!(pattern.trim()), has_cel));
        }
    }
}

/// Without `cel`, Kyverno itself reads the pattern, so the finding is only a warning.
fn problem(setting: &str, pattern: &Value, has_cel: bool) -> Option<Finding> {
    if pattern.as_str().is_some_and(is_pattern) {
        return None;
    }

    let path = at(["platform", "policy", setting]);
    let message = format!("{} in `{setting}` is not a pattern of images", shown(&pattern.to_string()));
    Some(if has_cel { Finding::error(path, message, HELP) } else { Finding::warning(path, message, HELP) })
}

fn is_pattern(text: &str) -> bool {
    let has_known_characters = text.chars().all(|c| c.is_ascii_alphanumeric() || "*?._-:/@[]".contains(c));
    has_known_characters && !text.is_empty() && !text.contains("//")
}
