//! Validates the patterns of images in the settings of a component with `image_policy`. A pattern of `signed_images`
//! that matches no image switches the check of signatures off, and with `cel` the patterns become a part of expressions.

use serde_json::{Value, json};

use crate::inventory::addons::platform_charts::platform_charts;
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at};
use crate::inventory::ssh_config::matches;
use crate::inventory::{Chart, HelperImage, Inventory};

const HELP: &str =
    "write a registry, a repository and a tag, with * and ? as wildcards, like \"registry.example.internal/*\"";

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let platform = &inventory.platform;
    let has_policy = |name: &str| platform.declaration(name, |entry| &entry.image_policy).is_some();
    let Some(policy) = platform.components().find(|placed| has_policy(placed.component.name())) else { return };
    let settings = json!(policy.component);
    let has_cel = settings["cel"] == true;

    found.extend(unsigned_images(&settings));
    for chart in platform_charts(inventory) {
        for helper in platform.declaration(&chart.name, |entry| &entry.helper_images).into_iter().flatten() {
            refused_helper(&settings, &chart, helper, found);
        }
    }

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

/// The policy admits an image that no pattern of `signed_images` matches.
fn unsigned_images(settings: &Value) -> Option<Finding> {
    let signed = settings["signed_images"].as_array().filter(|_| settings["signer"].is_string())?;
    let allowed = settings["allowed_images"].as_str().unwrap_or("*");
    let allows_all = allowed.split('|').any(|pattern| pattern.trim() == "*");

    let path = at(["platform", "policy"]);
    if signed.is_empty() {
        let message = "`signed_images` is empty, so all images run without a signature";
        return Some(Finding::warning(path, message, "list the registries of the site, or remove the setting"));
    }

    let message = "images that `signed_images` does not match run without a signature";
    (!signed.contains(&json!("*")) && allows_all)
        .then(|| Finding::warning(path, message, "refuse them with `allowed_images`"))
}

fn refused_helper(settings: &Value, chart: &Chart, helper: &HelperImage, found: &mut Vec<Finding>) {
    let own = chart.value(&helper.value).unwrap_or_default();
    let repository = own.as_str().unwrap_or(&helper.repository);

    if settings["allowed_images"].as_str().is_some_and(|patterns| !covers(patterns.split('|'), repository)) {
        let message = format!("{}: `allowed_images` refuses its helper, {repository}", helper.failure);
        let help = format!("add \" | {repository}:*\" to `allowed_images`");
        found.push(Finding::warning(at(["platform", "policy"]), message, help));
    }

    // The site can sign its own copy of the image.
    let is_unsigned = settings["signer"].is_string() && repository == helper.repository;
    let signed = settings["signed_images"].as_array();
    if is_unsigned && signed.is_none_or(|patterns| covers(patterns.iter().filter_map(Value::as_str), repository)) {
        let message = format!("{}: `signer` refuses its helper, {repository}", helper.failure);
        let help =
            "list only the registries of the site in `signed_images`, and refuse other images with `allowed_images`";
        found.push(Finding::warning(at(["platform", "policy"]), message, help));
    }
}

/// Whether one of the patterns matches tags of the repository. Only the chart knows the tag that runs.
fn covers<'a>(patterns: impl Iterator<Item = &'a str>, repository: &str) -> bool {
    let before_tag = format!("{repository}:");
    patterns.map(str::trim).any(|pattern| pattern.starts_with(&before_tag) || matches(pattern, &before_tag))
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
