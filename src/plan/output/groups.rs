//! The steps of a plan in their order, with the hosts that share them, so that a fleet takes few more lines than one
//! host. Pure.

mod order;

use std::collections::{BTreeSet, HashMap};

use self::order::{Row, stages};
use super::description::{Field, essentials};
use crate::action::{Action, Disruption};
use crate::core::ranges::compress;
use crate::core::{Drift, PhaseId, Turns};
use crate::plan::model::{Plan, Step};

/// The most hosts that a heading lists one by one.
const SINGLY: usize = 3;
/// The length of a digest in the name of a file.
const SHORT_DIGEST: usize = 12;

/// One step of several hosts. Its texts are those of the first one.
#[derive(Debug, Clone)]
pub(in crate::plan) struct Line<'a> {
    pub phase: PhaseId,
    pub title: String,
    pub is_change: bool,
    pub disruption: Disruption,
    pub reason: Option<String>,
    /// The difference of a changed file.
    pub diff: Option<String>,
    /// The difference that creates a file.
    pub created: Option<&'a str>,
    /// The commands of the step, and what it deletes.
    essentials: Vec<Field>,
    /// The steps of each host. A host has several when the line counts its blobs or its images.
    pub steps: Vec<Vec<&'a Step>>,
}

impl Line<'_> {
    /// The commands of the step and what it deletes, as far as its title and its reason do not have them.
    pub(super) fn essentials(&self) -> String {
        // A short command may be a part of another word, so the reason must end with it.
        let is_shown = |field: &&Field| match field.is_command() {
            true => self.reason.as_ref().is_some_and(|reason| reason.ends_with(&format!("command: {}", field.text))),
            false => {
                [Some(&self.title), self.reason.as_ref()].into_iter().flatten().any(|text| text.ends_with(&field.text))
            }
        };
        self.essentials.iter().filter(|field| !is_shown(field)).map(Field::lines).collect()
    }
}

/// Consecutive lines that the same hosts run.
#[derive(Debug)]
pub(in crate::plan) struct Group<'a> {
    pub heading: String,
    pub lines: Vec<Line<'a>>,
}

/// The line of a step before other hosts share it.
struct Entry<'a> {
    /// The first step of the line.
    step: &'a Step,
    hosts: Vec<&'a str>,
    line: Line<'a>,
    likeness: Likeness<'a>,
}

/// What must be equal for hosts to share a line. The texts have `HOST` for the name and the address of the host.
#[derive(Clone, PartialEq, Eq)]
struct Likeness<'a> {
    title: String,
    reason: Option<String>,
    diff: Option<String>,
    /// The new files of provision differ in addresses, and would give each host a line of its own. So only a file of the
    /// site counts.
    created: Option<&'a str>,
    essentials: Vec<Field>,
}

impl<'a> Entry<'a> {
    fn new(plan: &Plan, step: &'a Step, hosts: Vec<&'a str>, line: Line<'a>) -> Self {
        let first = hosts.first().copied().unwrap_or_default();
        let title = match step.action {
            // It names all members, on whichever host it runs.
            Action::WaitEtcdMembers(_) => line.title.clone(),
            _ => of_any(plan, first, &line.title.replacen(&hosts.join(", "), first, 1)),
        };

        let likeness = Likeness {
            title,
            reason: line.reason.as_ref().map(|reason| of_any(plan, first, reason)),
            diff: line.diff.as_deref().map(|diff| of_any(plan, first, &changed_lines(diff))),
            created: line.created.filter(|_| matches!(step.action, Action::PlaceFile(_))),
            essentials: line.essentials.clone(),
        };
        Self { step, hosts, line, likeness }
    }
}

/// The hosts of a group.
#[derive(PartialEq, Eq)]
struct Hosts<'a> {
    /// By name, or in their order when they run one at a time.
    names: Vec<&'a str>,
    /// How many turns the hosts need.
    turns: usize,
}

impl<'a> Hosts<'a> {
    fn of(row: &Row<'a>) -> Self {
        let mut names: Vec<&str> = row.turns.keys().copied().collect();
        let turns = row.turns.values().collect::<BTreeSet<_>>().len();

        if turns == names.len() {
            names.sort_by_key(|name| row.turns.get(name));
        }
        Self { names, turns }
    }

    fn heading(&self, plan: &Plan, with_addresses: bool) -> String {
        let Self { names, turns } = self;
        let manner = match *turns {
            0 | 1 => String::new(),
            turns if turns == names.len() => ", one at a time".to_owned(),
            turns => format!(", in {turns} waves"),
        };

        if names.len() <= SINGLY {
            let label = |name: &&str| if with_addresses { plan.host_label(name) } else { (*name).to_owned() };
            return names.iter().map(label).collect::<Vec<_>>().join(", ") + &manner;
        }

        let known = names.iter().filter_map(|name| plan.subject.as_ref()?.hosts.get(*name));
        let addresses: Vec<String> = known.filter(|_| with_addresses).map(|host| host.address.to_string()).collect();
        let at = match addresses.is_empty() {
            true => String::new(),
            false => format!(" ({})", compress(addresses.iter().map(String::as_str))),
        };
        format!("{} hosts: {}{at}{manner}", names.len(), compress(names.iter().copied()))
    }
}

/// The hosts that join in these steps.
pub(in crate::plan) fn joining<'a>(steps: impl Iterator<Item = &'a Step>) -> BTreeSet<&'a str> {
    steps
        .filter(|s| matches!(s.action, Action::KubeadmInit(_) | Action::KubeadmJoin(_)))
        .map(|s| s.host.as_str())
        .collect()
}

/// The text with `HOST` for the name and the address of a host.
pub(super) fn of_any(plan: &Plan, host: &str, text: &str) -> String {
    let address = plan.subject.as_ref().and_then(|s| s.hosts.get(host)).map(|host| host.address.to_string());
    let is_part = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    let word = |piece: &str| {
        let word = piece.trim_end_matches(|c| !is_part(c));
        if word == host || Some(word) == address.as_deref() {
            piece.replacen(word, "HOST", 1)
        } else {
            piece.to_owned()
        }
    };
    text.split_inclusive(|c| !is_part(c)).map(word).collect()
}

pub(super) fn changed_lines(diff: &str) -> String {
    let is_change =
        |line: &&str| !line.starts_with([' ', '@']) && !line.starts_with("--- ") && !line.starts_with("+++ ");
    diff.lines().filter(is_change).map(|line| format!("{line}\n")).collect()
}

/// The line of a step. A host that joins gets everything, so it needs neither reasons nor the context of a difference.
fn line(step: &Step, is_brief: bool) -> Line<'_> {
    let diff = step.diff.as_deref().filter(|diff| !diff.is_empty());
    let is_new = |diff: &&str| diff.starts_with("--- /dev/null") && !matches!(step.action, Action::WriteCorefile(_));
    let created = diff.filter(is_new).filter(|diff| diff.matches("\n+++ ").count() == 1);
    let diff =
        diff.filter(|_| created.is_none()).map(|diff| if is_brief { changed_lines(diff) } else { diff.to_owned() });

    let title = step.title();
    let is_plain = step.disruption <= Disruption::Membership && !matches!(step.action, Action::RunHook(_));
    let reason = (!is_brief || !is_plain || names_digest(&title)).then(|| step.reason.clone());
    let (phase, disruption) = (step.phase, step.disruption);
    let (is_change, essentials) = (step.action.is_change(), essentials(&step.action));
    Line { phase, title, is_change, disruption, reason, diff, created, essentials, steps: vec![vec![step]] }
}

/// Whether a title has a path with a digest for a name. Only the reason says what that file is.
fn names_digest(title: &str) -> bool {
    let is_digest = |name: &str| name.len() >= SHORT_DIGEST && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    title.split(['/', ' ']).any(is_digest)
}

/// The entries of the short form for the steps of one phase. The blobs and the images of a host are one entry.
fn entries<'a>(plan: &Plan, steps: &'a [Step], joining: &BTreeSet<&str>) -> Vec<Entry<'a>> {
    let mut entries: Vec<Entry<'a>> = Vec::new();
    let mut bulk: HashMap<&str, usize> = HashMap::new();

    for step in steps {
        let is_bulk = matches!(step.action, Action::PutBlob(_) | Action::ImportImage(_));
        if is_bulk {
            let at = *bulk.entry(&step.host).or_insert(entries.len());
            if let Some(entry) = entries.get_mut(at) {
                entry.line.steps[0].push(step);
                continue;
            }
        }

        let hosts = match (&step.action, entries.last()) {
            // The check belongs to the turn before it, also when another control plane runs it.
            (Action::WaitEtcdMembers(_), Some(previous)) if step.phase.turns() == Turns::Checked => {
                previous.hosts.clone()
            }
            _ => step.nodes(),
        };

        let mut line = line(step, hosts.iter().all(|name| joining.contains(name)));
        // The reason of a gate names its pool, so the waves of a fleet could not share it.
        if is_bulk || matches!(step.action, Action::Gate(_)) {
            line.reason = None;
        }
        entries.push(Entry::new(plan, step, hosts, line));
    }

    for at in bulk.into_values() {
        let Entry { line, likeness, .. } = &mut entries[at];
        line.title = amount(&line.steps[0]);
        likeness.title.clone_from(&line.title);
    }
    entries
}

/// The title for the steps that send blobs, or for those that import images.
fn amount(steps: &[&Step]) -> String {
    let size = |step: &&Step| if let Action::PutBlob(blob) = &step.action { Some(blob.size) } else { None };

    match steps.iter().filter_map(size).reduce(u64::saturating_add) {
        Some(bytes) => format!("{} blobs, {} MB", steps.len(), bytes.div_ceil(1_000_000)),
        None => format!("{} images", steps.len()),
    }
}

/// The groups in the order in which they run. With `all`, each step has a line of its own.
pub(in crate::plan) fn groups<'a>(plan: &Plan, steps: &'a [Step], all: bool) -> Vec<Group<'a>> {
    let stages: Vec<Vec<Row<'a>>> = if all {
        vec![steps.iter().map(|step| Row::of(&Entry::new(plan, step, step.nodes(), line(step, false)), 0)).collect()]
    } else {
        let joining = joining(steps.iter());
        let phases = steps.chunk_by(|a, b| a.phase == b.phase);
        phases.flat_map(|of_phase| stages(&entries(plan, of_phase, &joining))).collect()
    };

    let mut grouped: Vec<(Hosts<'a>, Vec<Line<'a>>)> = Vec::new();
    for rows in stages {
        for (at, row) in rows.into_iter().enumerate() {
            let hosts = Hosts::of(&row);
            // The turns of the previous stage have all ended.
            let starts_turns = at == 0 && hosts.turns > 1;

            match grouped.last_mut() {
                Some((previous, lines)) if *previous == hosts && !starts_turns => lines.push(row.line),
                _ => grouped.push((hosts, vec![row.line])),
            }
        }
    }

    // Only the first heading of the same hosts has their addresses.
    let mut introduced = BTreeSet::new();
    let group = |(hosts, lines): (Hosts<'a>, Vec<Line<'a>>)| {
        let is_first = introduced.insert(hosts.names.clone());
        Group { heading: hosts.heading(plan, is_first), lines }
    };
    grouped.into_iter().map(group).collect()
}

/// The first item of each kind, with the hosts that have one.
fn by_kind<'a, T>(items: impl Iterator<Item = (String, &'a str, T)>) -> impl Iterator<Item = (String, T)> {
    let mut all: Vec<(String, Vec<&str>, T)> = Vec::new();
    for (kind, host, item) in items {
        match all.iter_mut().find(|(own, ..)| *own == kind) {
            Some((_, hosts, _)) => hosts.push(host),
            None => all.push((kind, vec![host], item)),
        }
    }
    all.into_iter().map(|(_, hosts, item)| (compress(hosts), item))
}

/// The warnings. Those that several hosts have with only other numbers are one, with the numbers of the first host.
pub(in crate::plan) fn warnings(plan: &Plan) -> Vec<String> {
    let is_host = |name: &str| plan.subject.as_ref().is_some_and(|subject| subject.hosts.contains_key(name));
    let parts = plan.warnings.iter().map(|warning| match warning.split_once(": ").filter(|(host, _)| is_host(host)) {
        Some((host, text)) => (of_any(plan, host, text).replace(|c: char| c.is_ascii_digit(), ""), host, text),
        None => (warning.clone(), "", warning.as_str()),
    });
    by_kind(parts)
        .map(|(hosts, text)| if hosts.is_empty() { text.to_owned() } else { format!("{hosts}: {text}") })
        .collect()
}

/// The drift. What several hosts have is one item, with the hint of the first host.
pub(in crate::plan) fn drift(plan: &Plan) -> Vec<Drift> {
    let kinds = plan.drift.iter().map(|d| ([&*d.what, &d.expected, &d.found].join("\n"), d.host.as_str(), d));
    by_kind(kinds).map(|(host, first)| Drift { host, ..first.clone() }).collect()
}
