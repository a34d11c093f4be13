//! Plans as text. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::model::{Plan, Step};
use crate::action::{self, Action, Disruption};
use crate::core::Drift;

/// The plan as text: the changes of each host with file diffs, their number, and the worst disruption. Blobs and images
/// are only counted, unless `all` is set.
#[must_use]
pub fn render(plan: &Plan, all: bool) -> String {
    let mut out = String::new();
    let is_empty = plan.steps.is_empty() && plan.later.is_empty();
    let is_saved = plan.subject.as_ref().is_some_and(|subject| subject.saved.is_some());
    for (name, value) in plan.heading().into_iter().filter(|_| !is_empty || is_saved) {
        let _ = writeln!(out, "{name}: {value}");
    }
    for warning in &plan.warnings {
        let _ = writeln!(out, "Warning: {warning}");
    }
    out += &render_drift(&plan.drift);
    if is_empty {
        let _ = match plan.drift.len() {
            _ if plan.subject.as_ref().is_some_and(|subject| subject.command != "apply") => {
                writeln!(out, "No changes.")
            }
            0 => writeln!(out, "No changes. Cluster {} matches the inventory.", plan.cluster),
            n => writeln!(out, "\nNo changes. `provision apply` leaves the {n} above as they are."),
        };
        return out;
    }
    by_host(&mut out, plan, &plan.steps, all);
    if !plan.later.is_empty() {
        let _ = writeln!(out, "\nThen, as far as the hosts still need it:");
        by_host(&mut out, plan, &plan.later, all);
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

fn by_host(out: &mut String, plan: &Plan, steps: &[Step], all: bool) {
    let mut hosts: BTreeMap<&str, Vec<&Step>> = BTreeMap::new();
    for step in steps {
        hosts.entry(&step.host).or_default().push(step);
    }
    for (host, steps) in &hosts {
        let _ = writeln!(out, "{}", plan.host_label(host));
        let mut bulk: BTreeMap<&str, (usize, u64)> = BTreeMap::new();
        for step in steps {
            let size = match &step.action {
                Action::PutBlob(action::PutBlob { size, .. }) => Some(*size),
                Action::ImportImage(_) => Some(0),
                _ => None,
            };
            if let Some(size) = size.filter(|_| !all) {
                let entry = bulk.entry(step.phase.as_str()).or_default();
                *entry = (entry.0 + 1, entry.1 + size);
                continue;
            }
            flush(out, &mut bulk);
            let mark = if step.action.is_change() { '~' } else { '?' };
            let _ = writeln!(out, "  {mark} {:<19} {}{}", step.phase.as_str(), step.title(), disturbs(step.disruption));
            let _ = writeln!(out, "      {}", step.reason);
            for line in step.diff.iter().flat_map(|d| d.lines()) {
                let _ = writeln!(out, "      {line}");
            }
        }
        flush(out, &mut bulk);
    }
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

fn flush(out: &mut String, bulk: &mut BTreeMap<&str, (usize, u64)>) {
    for (phase, (count, bytes)) in std::mem::take(bulk) {
        if bytes > 0 {
            let _ = writeln!(out, "  ~ {phase:<19} {count} blobs, {} MB", bytes.div_ceil(1_000_000));
        } else {
            let _ = writeln!(out, "  ~ {phase:<19} {count} images");
        }
    }
}

fn disturbs(disruption: Disruption) -> String {
    match disruption {
        Disruption::None | Disruption::Quiet => String::new(),
        strong => format!(" ({})", strong.words()),
    }
}
