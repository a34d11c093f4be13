//! Plans as text. Pure.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::description::{Description, Field};
use super::groups::{Line, drift, groups, warnings};
use super::phase_name::phase_name;
use super::summary::{disruptions, facts, wave_times};
use crate::action::Disruption;
use crate::cluster::drain::forecast::{Forecast, PodFate};
use crate::core::Drift;
use crate::plan::model::{Plan, Step};

/// How many risks the short text lists.
const RISKS: usize = 15;

/// The plan as text: a summary, the changes in their order, their number, and the worst disruption. With `all`, it
/// has every step of every host, with its reason and all fields of its action.
#[must_use]
pub fn render(plan: &Plan, all: bool) -> String {
    let mut out = String::new();
    let is_empty = plan.steps.is_empty() && plan.later.is_empty();
    let is_saved = plan.subject.as_ref().is_some_and(|subject| subject.saved.is_some());
    for (name, value) in facts(plan).into_iter().filter(|(name, _)| !is_empty || is_saved || *name == "Skipped") {
        let _ = writeln!(out, "{name}: {value}");
    }
    for (at, sentence) in disruptions(plan).iter().enumerate() {
        let _ = writeln!(out, "{}  {}. {sentence}", if at == 0 { "Disrupted, in this order:\n" } else { "" }, at + 1);
    }
    for (at, line) in wave_times(plan, all).iter().enumerate() {
        let _ = writeln!(out, "{}  {line}", if at == 0 { "Time of each turn:\n" } else { "" });
    }
    for warning in if all { plan.warnings.clone() } else { warnings(plan) } {
        let _ = writeln!(out, "Warning: {warning}");
    }
    out.extend(plan.forecast.iter().map(|forecast| render_forecast(forecast, all)));
    out += &render_drift(&if all { plan.drift.clone() } else { drift(plan) });
    if is_empty {
        let _ = match plan.drift.len() {
            _ if plan.subject.as_ref().is_some_and(|subject| subject.command != "apply") => {
                writeln!(out, "No changes.")
            }
            0 if !plan.skipped.is_empty() => writeln!(out, "No changes on the other hosts."),
            0 => writeln!(out, "No changes. Cluster {} matches the inventory.", plan.cluster),
            n => writeln!(out, "\nNo changes. `provision apply` leaves the {n} above as they are."),
        };
        return out;
    }
    for (at, (steps, is_planned_again)) in plan.stages().into_iter().enumerate() {
        out += match (at, is_planned_again) {
            _ if steps.is_empty() => "",
            (0, false) => "",
            (0, true) => "First, as far as the hosts need it:\n",
            (_, false) => "\nThen:\n",
            (_, true) => "\nThen, as far as the hosts still need it:\n",
        };
        by_group(&mut out, plan, steps, all);
    }
    let steps = || plan.steps.iter().chain(&plan.later);
    let changes = steps().filter(|s| s.action.is_change()).count();
    let most = steps().map(|s| s.disruption).max().unwrap_or(Disruption::None);
    let _ = writeln!(
        out,
        "\nPlan: {changes} changes and {} checks on {} hosts{}",
        steps().count() - changes,
        steps().map(|s| &s.host).collect::<BTreeSet<_>>().len(),
        disturbs(most)
    );
    out
}

fn by_group(out: &mut String, plan: &Plan, steps: &[Step], all: bool) {
    for group in groups(plan, steps, all) {
        let _ = writeln!(out, "{}", group.heading);
        for line in group.lines {
            let fields = if all { all_fields(&line) } else { line.essentials() };
            let Line { phase, title, is_change, disruption, reason, diff, created, .. } = line;
            let mark = if is_change { '~' } else { '?' };
            let new = if created.is_some() && !all { " (new)" } else { "" };
            let _ = writeln!(out, "  {mark} {:<19} {title}{new}{}", phase_name(steps, phase), disturbs(disruption));
            let diff = diff.as_deref().or(created.filter(|_| all));
            for line in reason.as_deref().into_iter().chain(fields.lines()).chain(diff.into_iter().flat_map(str::lines))
            {
                let _ = writeln!(out, "      {line}");
            }
        }
    }
}

/// The fields of the step, without the content of a new file, which its difference has.
fn all_fields(line: &Line<'_>) -> String {
    let is_created = |field: &Field| {
        let added: String = field.masked().lines().flat_map(|line| ["+", line, "\n"]).collect();
        line.created.and_then(|diff| diff.split_once(" @@\n")).is_some_and(|(_, lines)| lines == added)
    };
    let fields = line.steps.iter().flatten().flat_map(|step| Description::of(&step.action).fields());
    fields.filter(|field| !is_created(field)).map(|field| field.lines()).collect()
}

/// The forecast as text. Risks with the same remedy share a hint.
fn render_forecast(forecast: &Forecast, all: bool) -> String {
    let mut out = format!("Forecast: {}\n", forecast.summary());
    out.extend(forecast.pods_by_fate().map(|counts| format!("  Pods by fate: {counts}\n")));
    for PodFate { application, fate, pods } in forecast.fates.iter().filter(|_| all) {
        let _ = writeln!(out, "    {application}: {fate} {pods}");
    }

    let (shown, others) = forecast.risks.split_at(forecast.risks.len().min(if all { usize::MAX } else { RISKS }));
    for (at, risk) in shown.iter().enumerate() {
        let _ = writeln!(out, "  {} {risk}", if risk.refused { 'x' } else { '!' });
        if shown.get(at + 1).is_none_or(|next| next.remedy != risk.remedy) {
            let _ = writeln!(out, "      Hint: {}", risk.remedy);
        }
    }
    if !others.is_empty() {
        let _ = writeln!(out, "  {} more (-v shows each)", others.len());
    }

    out.extend(forecast.warnings.iter().map(|warning| format!("  ! {warning}\n")));
    out.extend(forecast.unevaluated.iter().map(|what| format!("  Not evaluated: {what}\n")));
    out
}

/// The drift as text, with the expected and the current state and a hint for each. Empty when there is none.
fn render_drift(all: &[Drift]) -> String {
    let mut out = String::new();
    if !all.is_empty() {
        let _ = writeln!(out, "Differs from the inventory, and `provision apply` does not change it:");
    }
    for drift in all {
        let _ = writeln!(out, "  ! {drift}\n      Hint: {}", drift.hint);
    }
    out
}

fn disturbs(disruption: Disruption) -> String {
    match disruption {
        Disruption::None | Disruption::Quiet => String::new(),
        strong => format!(" ({})", strong.words()),
    }
}
