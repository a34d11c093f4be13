//! A plan as one HTML page, for the ticket of a change. Pure.

use serde_json::json;

use super::groups::{Group, Line, drift, groups, warnings};
use super::model::Plan;
use super::summary::{disruptions, facts};
use crate::action::Disruption;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::page;

/// Returns the page. `digest` is that of the plan's file, and each approval is a line of text.
///
/// Errors: none that depend on the plan, because the template is a constant.
pub fn html(plan: &Plan, digest: &Digest, approvals: &[String]) -> Result<String> {
    let steps = || plan.steps.iter().chain(&plan.later);
    let row = |line: &Line<'_>| {
        json!({
            "phase": line.phase.as_str(), "title": line.title, "reason": line.reason, "diff": line.diff,
            "created": line.created, "changes": line.is_change, "disruption": line.disruption.words(),
            "strong": line.disruption >= Disruption::RestartsService,
        })
    };
    let mut hosts = Vec::new();
    for (steps, when) in [(&plan.steps, ""), (&plan.later, ", afterwards, as far as it still needs it")] {
        for Group { heading, lines } in groups(plan, steps, false) {
            hosts.push(json!({ "name": heading + when, "steps": lines.iter().map(row).collect::<Vec<_>>() }));
        }
    }
    let changes = steps().filter(|s| s.action.is_change()).count();
    let most = steps().map(|s| s.disruption).max().unwrap_or(Disruption::None);
    let mut facts = facts(plan);
    let names: std::collections::BTreeSet<&String> = steps().map(|s| &s.host).collect();
    facts.push(("Changes", format!("{changes} on {} hosts", names.len())));
    facts.push(("Strongest effect", most.words().to_owned()));
    facts.push(("provision", plan.inputs.tool.clone()));
    let context = json!({
        "cluster": plan.cluster, "digest": digest.to_string(), "facts": facts, "approvals": approvals,
        "inventory": plan.inputs.inventory.to_string(), "bundle": plan.inputs.bundle.to_string(),
        "warnings": warnings(plan), "drift": drift(plan), "disruptions": disruptions(plan), "hosts": hosts,
        "skips": !plan.skipped.is_empty(),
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
