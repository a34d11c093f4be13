//! The steps and the observations as text, in the order of their times.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::observation::Observed;
use super::steps::Step;

/// Each unexplained observation once, with its number and its first time.
pub fn summary(unexplained: &[Observed]) -> String {
    let mut times: BTreeMap<String, Vec<DateTime<Utc>>> = BTreeMap::new();
    for one in unexplained {
        times.entry(one.what.to_string()).or_default().push(one.at);
    }

    let line = |(what, times): (&String, &Vec<DateTime<Utc>>)| {
        format!("  {} {what} ({} times)\n", times[0].format("%T"), times.len())
    };
    format!("no plan has announced this:\n{}", times.iter().map(line).collect::<String>())
}

/// The timeline from `since` on, or from an unexplained observation before that. Those have the mark `!!`.
pub fn text(since: DateTime<Utc>, steps: &[Step], observed: &[Observed], unexplained: &[Observed]) -> String {
    let since = unexplained.iter().map(|one| one.at).fold(since, Ord::min);

    let explained = observed.iter().filter(|one| !unexplained.contains(one));
    let mut lines: Vec<(DateTime<Utc>, String)> = explained.map(|one| (one.at, format!("     {}", one.what))).collect();
    lines.extend(unexplained.iter().map(|one| (one.at, format!("  !! {}", one.what))));
    lines.extend(steps.iter().filter(|step| step.disrupts()).map(|step| (step.started, step_line(step))));

    lines.retain(|(at, _)| *at >= since);
    lines.sort_by_key(|(at, _)| *at);

    let repeats = lines.chunk_by(|(_, one), (_, next)| one == next);
    let line = |equal: &[(DateTime<Utc>, String)]| match equal {
        [(at, line)] => format!("{} {line}\n", at.format("%T")),
        _ => format!("{} {} ({} times)\n", equal[0].0.format("%T"), equal[0].1, equal.len()),
    };
    format!("timeline:\n{}\n", repeats.map(line).collect::<String>())
}

fn step_line(step: &Step) -> String {
    let end = match step.ended {
        None => "did not end".to_owned(),
        Some(ended) => format!(
            "{} {} s",
            if step.has_failed { "failed after" } else { "took" },
            (ended - step.started).num_seconds()
        ),
    };
    format!("{} {}: {}; {end}", step.phase.as_str(), step.node, step.title)
}
