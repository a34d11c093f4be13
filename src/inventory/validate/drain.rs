//! Validates the rules for pods and the conditions of a drain, in an inventory and in a component.

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, under};
use crate::inventory::{PodRule, TurnCondition};

/// `table` is the path of the table with the keys `pods` and `conditions`.
pub(super) fn check(table: &Path, pods: &[PodRule], conditions: &[TurnCondition], findings: &mut Vec<Finding>) {
    for (index, rule) in pods.iter().enumerate() {
        check_rule(rule, &under(&under(table, "pods"), index), findings);
    }
    for (index, condition) in conditions.iter().enumerate() {
        check_condition(condition, &under(&under(table, "conditions"), index), findings);
    }
}

/// The finding for a pattern that no application can match.
pub(super) fn of_application(pattern: &str, path: Path) -> Option<Finding> {
    let is_plain = |text: &str| text.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-' | '.' | '/'));
    let parts = pattern.split('/').count();

    let is_valid = !pattern.split('/').any(str::is_empty)
        && match pattern.strip_suffix('*') {
            Some(prefix) => is_plain(prefix) && parts <= 3,
            None => is_plain(pattern) && parts == 3,
        };
    let help = "write NAMESPACE/KIND/NAME in lower case, like \"shop/deployment/web\", or a beginning like \"shop/*\"";
    (!is_valid).then(|| Finding::error(path, format!("\"{}\" matches no application", shown(pattern)), help))
}

fn check_rule(rule: &PodRule, path: &Path, findings: &mut Vec<Finding>) {
    if rule.application.is_none() && rule.owner.is_none() && rule.labels.is_empty() {
        let help = "add `application`, `owner` or `labels`; application = \"*\" selects all pods";
        findings.push(Finding::error(under(path, "fate"), "the rule has no selector", help));
    }

    findings.extend(rule.application.iter().filter_map(|pattern| of_application(pattern, under(path, "application"))));

    if let Some(owner) = &rule.owner
        && !(owner.starts_with(|c: char| c.is_ascii_uppercase()) && is_dotted(owner))
    {
        let message = format!("\"{}\" is not a kind with its API group", shown(owner));
        findings.push(Finding::error(under(path, "owner"), message, "write it like \"Job.batch\""));
    }
}

fn check_condition(condition: &TurnCondition, path: &Path, findings: &mut Vec<Finding>) {
    let TurnCondition { resource, field, values, .. } = condition;

    // The core group has Secrets, which must not be read.
    if !is_dotted(resource) || !resource.contains('.') || resource.contains(|c: char| c.is_ascii_uppercase()) {
        let message = format!("\"{}\" is not a resource with its API group", shown(resource));
        findings.push(Finding::error(under(path, "resource"), message, "write it like \"volumes.longhorn.io\""));
    }

    let has_one_form = match (&condition.condition, field) {
        (Some(kind), None) => !kind.is_empty() && values.is_empty(),
        (None, Some(_)) => !values.is_empty(),
        _ => false,
    };
    if !has_one_form {
        let message = "a condition needs either `condition`, or `field` with `values`";
        findings.push(Finding::error(under(path, "resource"), message, "write it like condition = \"Ready\""));
    }

    let fields = field.iter().map(|field| ("field", field)).chain(condition.when.keys().map(|field| ("when", field)));
    for (key, field) in fields.filter(|(_, field)| !is_dotted(field)) {
        let message = format!("\"{}\" is not a field", shown(field));
        findings.push(Finding::error(under(path, key), message, "write it like \"status.robustness\""));
    }
}

fn is_dotted(text: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    text.split('.').all(is_word)
}
