//! Lets hosts share the lines of a phase without changing the order in which they run. Pure.
//!
//! A phase consists of *turns*, which run one after the other: the steps of one host or of one wave, or all steps of a
//! phase that has neither. Consecutive turns that do the same form a *stage*, and share their lines.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::{Entry, Likeness, Line};
use crate::action::Action;
use crate::core::{Limit, spec};
use crate::plan::model::{Step, StepId};

/// A line with the hosts that share it.
pub(super) struct Row<'a> {
    pub line: Line<'a>,
    /// For each host, the number of its turn in the stage.
    pub turns: BTreeMap<&'a str, usize>,
    likeness: Likeness<'a>,
    /// The steps of this line in the turn that is being added.
    ids: HashSet<&'a StepId>,
}

impl<'a> Row<'a> {
    pub(super) fn of(entry: &Entry<'a>, turn: usize) -> Self {
        Self {
            line: entry.line.clone(),
            turns: entry.hosts.iter().map(|host| (*host, turn)).collect(),
            likeness: entry.likeness.clone(),
            ids: HashSet::from([&entry.step.id]),
        }
    }

    fn share(&mut self, entry: &Entry<'a>, turn: usize) {
        self.line.title.clone_from(&self.likeness.title);
        self.line.reason.clone_from(&self.likeness.reason);
        self.line.steps.extend(entry.line.steps.iter().cloned());
        self.turns.extend(entry.hosts.iter().map(|host| (*host, turn)));
        self.ids.insert(&entry.step.id);
    }
}

/// The rows of each stage, for the entries of one phase.
pub(super) fn stages<'a>(entries: &[Entry<'a>]) -> Vec<Vec<Row<'a>>> {
    turns(entries).chunk_by(|a, b| titles(a) == titles(b)).map(rows).collect()
}

fn titles<'e>(turn: &'e [Entry<'_>]) -> BTreeSet<&'e str> {
    turn.iter().map(|entry| entry.likeness.title.as_str()).collect()
}

fn ends_wave(step: &Step) -> bool {
    matches!(step.action, Action::Gate(_) | Action::WaitGates(_)) || step.id.what().starts_with("wave-")
}

fn turns<'e, 'a>(entries: &'e [Entry<'a>]) -> Vec<&'e [Entry<'a>]> {
    let is_same_turn = |a: &Entry<'_>, b: &Entry<'_>| match spec(a.step.phase).concurrency {
        Limit::InOrder => a.hosts == b.hosts,
        Limit::Concurrent => !ends_wave(a.step) || ends_wave(b.step),
    };
    let mut chunks = entries.chunk_by(is_same_turn).peekable();

    // The first of several like turns may begin with steps for the whole cluster. These become a turn of their own.
    let mut turns = Vec::new();
    while let Some(chunk) = chunks.next() {
        let next = chunks.peek().copied().map(titles).unwrap_or_default();
        let first_shared = chunk.iter().position(|entry| next.contains(entry.likeness.title.as_str()));

        match first_shared.map(|at| chunk.split_at(at)) {
            Some((before, turn)) if !before.is_empty() && titles(turn) == next => turns.extend([before, turn]),
            _ => turns.push(chunk),
        }
    }
    turns
}

fn rows<'a>(stage: &[&[Entry<'a>]]) -> Vec<Row<'a>> {
    let mut rows: Vec<Row<'a>> = Vec::new();
    for (turn, entries) in stage.iter().enumerate() {
        rows.iter_mut().for_each(|row| row.ids.clear());

        let mut previous: &[Entry<'a>] = &[];
        for of_host in entries.chunk_by(|a, b| a.hosts == b.hosts) {
            let repeats = previous.iter().map(|entry| &entry.likeness).eq(of_host.iter().map(|entry| &entry.likeness));
            add(&mut rows, of_host, turn, if repeats { previous } else { &[] });
            previous = of_host;
        }
    }
    rows
}

/// Adds consecutive entries of a host. Each shares a like row that is below the earlier rows of the host, and not above
/// a step that it needs. The others get new rows, as far down as the order of the host allows.
///
/// A host that repeats the entries `repeated` of the previous host shares their rows, although it may wait for them.
fn add<'a>(rows: &mut Vec<Row<'a>>, entries: &[Entry<'a>], turn: usize, repeated: &[Entry<'a>]) {
    let has_host = |row: &Row<'a>| entries.iter().take(1).flat_map(|e| &e.hosts).any(|h| row.turns.contains_key(h));
    let mut first_allowed = rows.iter().rposition(has_host).map_or(0, |last| last + 1);
    let mut new_rows = Vec::new();

    for (at, entry) in entries.iter().enumerate() {
        let needs = repeated.get(at).map_or(entry.step.needs.as_slice(), |like| std::slice::from_ref(&like.step.id));
        let last_needed = rows.iter().rposition(|row| needs.iter().any(|id| row.ids.contains(id)));

        let start = first_allowed.max(last_needed.unwrap_or(0));
        match (start..rows.len()).find(|place| rows[*place].likeness == entry.likeness) {
            Some(place) => {
                rows[place].share(entry, turn);
                first_allowed = place + new_rows.len() + 1;
                rows.splice(place..place, new_rows.drain(..));
            }
            None => {
                first_allowed = first_allowed.max(last_needed.map_or(0, |last| last + 1));
                new_rows.push(Row::of(entry, turn));
            }
        }
    }
    rows.append(&mut new_rows);
}

#[cfg(test)]
mod tests {
    use super::super::groups;
    use crate::action::{Action, RemoveFile, WaitGates};
    use crate::core::PhaseId;
    use crate::inventory::Upgrade;
    use crate::plan::model::{Plan, Step};

    /// Steps like `w1:a`, which removes the file a on w1, and `w1,w2:gate`. With `is_chain`, each needs the previous one.
    fn steps(phase: PhaseId, words: &str, is_chain: bool) -> Vec<Step> {
        let mut steps: Vec<Step> = Vec::new();
        for (hosts, what) in words.split(' ').filter_map(|word| word.split_once(':')) {
            let action = match what {
                "gate" => {
                    Action::WaitGates(WaitGates::of(hosts.split(',').map(Into::into).collect(), &Upgrade::default()))
                }
                path => Action::RemoveFile(RemoveFile { path: path.into() }),
            };
            let previous = steps.last().filter(|_| is_chain).map(|step| step.id.clone());
            steps.push(Step::new(phase, hosts, &steps.len().to_string(), action, "").after(previous));
        }
        steps
    }

    /// Each group as its heading and the files of its lines.
    fn shown(steps: Vec<Step>) -> Vec<String> {
        let plan = Plan::of("shop", steps);
        let mut shown = Vec::new();
        for group in groups(&plan, &plan.steps, false) {
            let files = group.lines.iter().map(|line| line.title.strip_prefix("remove ").unwrap_or("gate"));
            shown.push(format!("{}: {}", group.heading, files.collect::<Vec<_>>().join(" ")));
        }
        shown
    }

    #[test]
    fn step_of_one_host_keeps_its_place_between_shared_steps() {
        let words = "w1:a w1:c cp1:a cp1:b cp1:c cp1:d w2:a w2:c";
        let mut all = steps(PhaseId::Runtime, words, false);
        all.extend(steps(PhaseId::Verify, "cp1:e", false));

        assert_eq!(shown(all), ["cp1, w1, w2: a", "cp1: b", "cp1, w1, w2: c", "cp1: d e"]);
    }

    #[test]
    fn hosts_that_take_turns_share_only_equal_turns_in_their_order() {
        let words = "cp1:a cp1:first cp3:a cp3:other cp2:a cp2:other cp1:addons cp1:b cp2:b cp3:b";

        assert_eq!(
            shown(steps(PhaseId::UpgradeControlPlane, words, true)),
            ["cp1: a first", "cp3, cp2, one at a time: a other", "cp1: addons", "cp1, cp2, cp3, one at a time: b"]
        );
    }

    #[test]
    fn waves_share_their_lines_and_their_gate() {
        let words = "w1:a w1:b w1:gate w2:a w2:b w3:a w3:b w2,w3:gate";

        assert_eq!(shown(steps(PhaseId::UpgradeWorker, words, true)), ["w1, w2, w3, in 2 waves: a b gate"]);
    }

    #[test]
    fn step_is_not_shown_above_a_step_that_it_needs() {
        let words = "cp1:kubelet cp1:controllers w1:kubelet w2:kubelet";

        assert_eq!(shown(steps(PhaseId::Stop, words, true)), ["cp1: kubelet controllers", "w1, w2: kubelet"]);
    }
}
