//! A plan as one HTML page, for the ticket of a change. Pure.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;

use super::description::{Description, Field};
use super::groups::{Group, Line, changed_lines, drift, groups, of_any, warnings};
use super::phase_name::phase_name;
use super::summary::{disruptions, facts, wave_times};
use super::textdiff::plain_diff;
use crate::action::Disruption;
use crate::cluster::drain::forecast::Forecast;
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::page;
use crate::core::ranges::compress;
use crate::plan::model::{Plan, Step};

/// Returns the page. `digest` is that of the plan's file, and each approval is a line of text.
///
/// Errors: none that depend on the plan, because the template is a constant.
pub fn html(plan: &Plan, digest: &Digest, approvals: &[String]) -> Result<String> {
    let steps = || plan.steps.iter().chain(&plan.later);
    let row = |line: &Line<'_>, phase: &str| {
        json!({
            "phase": phase, "title": line.title, "reason": line.reason, "diff": line.diff,
            "is_new": line.created.is_some(), "essentials": line.essentials(), "variants": variants(plan, line),
            "changes": line.is_change, "disruption": line.disruption.words(),
            "strong": line.disruption >= Disruption::RestartsService,
        })
    };
    let mut hosts = Vec::new();
    for (steps, is_planned_again) in plan.stages() {
        let when = match is_planned_again {
            true if plan.joins_first => ", as far as it needs it",
            true => ", afterwards, as far as it still needs it",
            false => "",
        };
        for Group { heading, lines } in groups(plan, steps, false) {
            let rows: Vec<_> = lines.iter().map(|line| row(line, phase_name(steps, line.phase))).collect();
            hosts.push(json!({ "name": heading + when, "steps": rows }));
        }
    }
    let changes = steps().filter(|s| s.action.is_change()).count();
    let most = steps().map(|s| s.disruption).max().unwrap_or(Disruption::None);
    let mut facts = facts(plan);
    let names: std::collections::BTreeSet<&String> = steps().map(|s| &s.host).collect();
    let turns = wave_times(plan, true);
    facts.extend((!turns.is_empty()).then(|| ("Time of each turn", turns.join("; "))));
    facts.push(("Changes", format!("{changes} on {} hosts", names.len())));
    facts.push(("Strongest effect", most.words().to_owned()));
    facts.push(("provision", plan.inputs.tool.clone()));
    let context = json!({
        "cluster": plan.cluster, "digest": digest.to_string(), "facts": facts, "approvals": approvals,
        "inventory": plan.inputs.inventory.to_string(), "bundle": plan.inputs.bundle.to_string(),
        "warnings": warnings(plan), "drift": drift(plan), "disruptions": disruptions(plan), "hosts": hosts,
        "skips": !plan.skipped.is_empty(), "forecast": plan.forecast.as_ref().map(forecast),
    });
    page(include_str!("../../../templates/plan.html.tera"), context)
}

fn forecast(forecast: &Forecast) -> serde_json::Value {
    let risks: Vec<_> =
        forecast.risks.iter().map(|risk| json!({ "text": risk.to_string(), "remedy": risk.remedy })).collect();
    json!({ "summary": forecast.summary(), "fates": forecast.pods_by_fate(), "risks": risks, "warnings": forecast.warnings, "unevaluated": forecast.unevaluated })
}

/// The fields that some hosts of a line have.
#[derive(Serialize)]
struct Variant {
    hosts: String,
    /// In the first variant all fields, and in the others their difference to those.
    fields: String,
}

/// Every field of every step of a line. Hosts whose steps differ only in their own name and address share a variant.
fn variants(plan: &Plan, line: &Line<'_>) -> Vec<Variant> {
    let mut by_fields: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for steps in &line.steps {
        let hosts = steps.first().map(|step| step.nodes()).unwrap_or_default();
        let fields: String = steps.iter().map(|step| fields_of(step)).collect();
        let own = hosts.first().filter(|_| line.steps.len() > 1).map(|host| of_any(plan, host, &fields));
        by_fields.entry(own.unwrap_or(fields)).or_default().extend(hosts);
    }
    let mut all: Vec<_> = by_fields.iter().collect();
    all.sort_by_key(|(_, hosts)| (std::cmp::Reverse(hosts.len()), hosts.first().copied()));
    let Some((first, _)) = all.first().copied() else { return Vec::new() };
    let variant = |(fields, hosts): (&String, &Vec<&str>)| Variant {
        hosts: compress(hosts.iter().copied()),
        fields: if fields == first { fields.clone() } else { changed_lines(&plain_diff(first, fields)) },
    };
    all.into_iter().map(variant).collect()
}

fn fields_of(step: &Step) -> String {
    let action = Description::of(&step.action);
    let fields: String = action.fields().iter().map(Field::lines).collect();
    format!("{} on {}\n{fields}", action.kind(), step.host)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use crate::action::{Action, WriteFile};
    use crate::core::PhaseId;
    use crate::plan::Change;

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
        for text in ["CHG-7", "/etc/motd", "approved by ann", "cp1", &Digest::of(b"x").to_string()] {
            assert!(page.contains(text), "{text}: {page}");
        }
    }
}
