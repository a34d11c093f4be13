//! Validates the patterns of images in the settings of Kyverno. A pattern of `signed_images` that matches no image
//! switches the check of signatures off, and with `cel` the patterns become a part of expressions.

use serde_json::{Value, json};

use super::conflicts::kyverno_settings;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::model::Inventory;

const HELP: &str =
    "write a registry, a repository and a tag, with * and ? as wildcards, like \"registry.example.internal/*\"";

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let settings = kyverno_settings(inventory);
    let has_cel = settings["cel"] == true;

    for pattern in settings["signed_images"].as_array().into_iter().flatten() {
        let unmatched = || unmatched(pattern.as_str()?, settings["allowed_images"].as_str());
        found.extend(problem("signed_images", pattern, has_cel).or_else(unmatched));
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

/// The warning for a pattern of `signed_images` that the images of pods do not match. `allowed` is `allowed_images`.
fn unmatched(pattern: &str, allowed: Option<&str>) -> Option<Finding> {
    let (registry, last) = (pattern.split('/').next()?, pattern.rsplit('/').next()?);
    let has_registry = registry.contains('*')
        || pattern.contains('/') && (registry == "localhost" || registry.contains(['.', ':', '?']));
    let has_tag = last.contains(['*', '?', ':', '@']) && !last.ends_with([':', '@']);

    let why = if !has_registry {
        "lacks a registry or a repository"
    } else if !has_tag {
        "lacks a tag"
    } else if allowed.is_some_and(|allowed| !is_allowed(pattern, allowed)) {
        "matches no image of `allowed_images`"
    } else {
        return None;
    };
    let message = format!("`signed_images` leaves images unchecked: \"{}\" {why}", shown(pattern));
    Some(Finding::warning(at(["platform", "policy", "signed_images"]), message, HELP))
}

/// Whether an image of this pattern may be allowed. A pod may omit docker.io, and Kyverno's operators are not evaluated.
fn is_allowed(pattern: &str, allowed: &str) -> bool {
    let names = ["", "docker.io/", "docker.io/library/"].into_iter().filter_map(|start| pattern.strip_prefix(start));
    let may_match = |other: &str| !is_pattern(other) || names.clone().any(|name| overlap(name, other));
    allowed.split('|').map(str::trim).any(may_match)
}

/// Whether some text matches both patterns.
fn overlap(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());

    // `reached[j]`: some text matches the first `i` characters of `one`, and the first `j` of `other`.
    let mut reached = vec![false; other.len() + 1];
    reached[0] = true;
    for i in 0..=one.len() {
        let mut next = vec![false; other.len() + 1];
        for j in 0..=other.len() {
            match (one.get(i), other.get(j)) {
                _ if !reached[j] => {}
                (None, None) => return true,
                (Some(b'*'), None) => next[j] = true,
                (Some(b'*'), Some(_)) | (_, Some(b'*')) => (next[j], reached[j + 1]) = (true, true),
                (Some(a), Some(b)) if a == b || *a == b'?' || *b == b'?' => next[j + 1] = true,
                _ => {}
            }
        }
        reached = next;
    }
    false
}
