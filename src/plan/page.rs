//! A plan as one HTML page, for the ticket of a change. Pure.

use serde_json::json;

use super::model::Plan;
use crate::action::Disruption;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::page;

/// Returns the page. `digest` is that of the plan's file, and each approval is a line of text.
///
/// Errors: none that depend on the plan, because the template is a constant.
pub fn html(plan: &Plan, digest: &Digest, approvals: &[String]) -> Result<String> {
    let mut hosts: Vec<(String, Vec<serde_json::Value>)> = Vec::new();
    let steps = || plan.steps.iter().chain(&plan.later);
    for (at, step) in steps().enumerate() {
        let when = if at < plan.steps.len() { "" } else { ", afterwards, as far as it still needs it" };
        let heading = plan.host_label(&step.host) + when;
        let row = json!({
            "phase": step.phase.as_str(), "title": step.title(), "reason": step.reason, "diff": step.diff,
            "changes": step.action.is_change(), "disruption": step.disruption.words(),
            "strong": step.disruption >= Disruption::RestartsService,
        });
        match hosts.iter_mut().find(|(host, _)| *host == heading) {
            Some((_, rows)) => rows.push(row),
            None => hosts.push((heading, vec![row])),
        }
    }
    let changes = steps().filter(|s| s.action.is_change()).count();
    let most = steps().map(|s| s.disruption).max().unwrap_or(Disruption::None);
    let mut facts = plan.heading();
    let names: std::collections::BTreeSet<&String> = steps().map(|s| &s.host).collect();
    facts.push(("Changes", format!("{changes} on {} hosts", names.len())));
    facts.push(("Strongest effect", most.words().to_owned()));
    facts.push(("provision", plan.inputs.tool.clone()));
    let context = json!({
        "cluster": plan.cluster, "digest": digest.to_string(), "facts": facts, "approvals": approvals,
        "inventory": plan.inputs.inventory.to_string(), "bundle": plan.inputs.bundle.to_string(),
        "warnings": plan.warnings, "drift": plan.drift,
        "hosts": hosts.iter().map(|(name, rows)| json!({ "name": name, "steps": rows })).collect::<Vec<_>>(),
    });
    page(include_str!("../../templates/plan.html.tera"), context)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::action::{Action, WriteFile};
    use crate::core::PhaseId;
    use crate::plan::{Change, Step};

    #[test]
    fn html_plan_shows_every_step_and_escapes_text_from_hosts() {
        let hostile = "</pre><script>alert(1)</script>";
        let file = WriteFile { path: "/etc/motd".into(), content: String::new(), mode: 0o644 };
        let mut step = Step::new(PhaseId::Prepare, "cp1", "motd", Action::WriteFile(file), hostile);
        step.diff = Some(format!("+{hostile}"));
        let mut plan = Plan::of("prod", vec![step]);
        plan.change = Some(Change { ticket: Some("CHG-7".into()), ..Change::default() });
        let page = html(&plan, &Digest::of(b"x"), &["approved by ann".into()]).unwrap();
        assert!(!page.contains("<script") && page.contains("&lt;script&gt;"), "{page}");
        for text in ["CHG-7", "&#x2F;etc&#x2F;motd", "approved by ann", "cp1", &Digest::of(b"x").to_string()] {
            assert!(page.contains(text), "{text}: {page}");
        }
    }
}
