//! The steps of a plan by the hosts that share them, so that a fleet takes no more lines than one host. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::description::{Field, essentials};
use crate::action::{Action, Disruption};
use crate::core::ranges::compress;
use crate::core::{Drift, PhaseId};
use crate::plan::model::{Plan, Step};

/// The most hosts that a heading lists one by one.
const SINGLY: usize = 3;

/// One step of several hosts. Its texts are those of the first one.
#[derive(Debug, Clone)]
pub(in crate::plan) struct Line<'a> {
    pub phase: PhaseId,
    pub title: String,
    pub is_change: bool,
    pub disruption: Disruption,
    pub reason: Option<&'a str>,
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
            true => self.reason.is_some_and(|reason| reason.ends_with(&format!("command: {}", field.text))),
            false => [Some(&*self.title), self.reason].into_iter().flatten().any(|text| text.ends_with(&field.text)),
        };
        self.essentials.iter().filter(|field| !is_shown(field)).map(Field::lines).collect()
    }
}

/// Hosts, and the steps that all of them and no others have.
#[derive(Debug)]
pub(in crate::plan) struct Group<'a> {
    pub heading: String,
    pub lines: Vec<Line<'a>>,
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
    let is_plain = step.disruption <= Disruption::Membership && !matches!(step.action, Action::RunHook(_));
    let reason = (!is_brief || !is_plain).then_some(step.reason.as_str());
    let (phase, disruption) = (step.phase, step.disruption);
    let (title, is_change, essentials) = (step.title(), step.action.is_change(), essentials(&step.action));
    Line { phase, title, is_change, disruption, reason, diff, created, essentials, steps: vec![vec![step]] }
}

/// The lines with their hosts. Without `all`, the blobs and the images of a host and a phase are one line.
fn lines<'a>(steps: &'a [Step], all: bool) -> Vec<(Vec<&'a str>, Line<'a>)> {
    let joining = joining(steps.iter());
    let (mut found, mut bulk) = (Vec::new(), HashMap::new());
    for step in steps {
        let nodes = step.nodes();
        let line = line(step, !all && nodes.iter().all(|name| joining.contains(name)));
        let size = match &step.action {
            Action::PutBlob(blob) if !all => Some(blob.size),
            Action::ImportImage(_) if !all => None,
            _ => {
                found.push((nodes, line));
                continue;
            }
        };
        let (at, count, bytes) = bulk.entry((&step.host, step.phase)).or_insert((found.len(), 0, 0));
        if *at == found.len() {
            found.push((nodes, Line { reason: None, ..line }));
        } else {
            found[*at].1.steps[0].push(step);
        }
        (*count, *bytes) = (*count + 1, size.unwrap_or(0).saturating_add(*bytes));
        found[*at].1.title = match size {
            Some(_) => format!("{count} blobs, {} MB", bytes.div_ceil(1_000_000)),
            None => format!("{count} images"),
        };
    }
    found
}

/// The groups in the order of their first steps. With `all`, hosts share no line.
pub(in crate::plan) fn groups<'a>(plan: &Plan, steps: &'a [Step], all: bool) -> Vec<Group<'a>> {
    let mut shared: Vec<(BTreeSet<&str>, Line<'a>)> = Vec::new();
    let mut places: HashMap<_, Vec<usize>> = HashMap::new();
    for (hosts, line) in lines(steps, all) {
        let first = hosts.first().copied().unwrap_or_default();
        let title = of_any(plan, first, &line.title.replacen(&hosts.join(", "), first, 1));
        let diff = line.diff.as_deref().map(changed_lines);
        let texts = [line.reason, diff.as_deref()].map(|text| text.map(|text| of_any(plan, first, text)));
        // The new files of provision differ in addresses, and would give each host a line of its own.
        let is_of_site = line.steps.iter().flatten().any(|step| matches!(step.action, Action::PlaceFile(_)));
        let exact = (line.created.filter(|_| is_of_site), line.essentials.clone());
        let same = places.entry((all.then_some(first), line.phase, title.clone(), texts, exact)).or_default();
        // A host may have the same step twice.
        match same.iter().find(|at| !shared[**at].0.contains(first)) {
            Some(at) => {
                shared[*at].0.extend(hosts);
                shared[*at].1.title = title;
                shared[*at].1.steps.extend(line.steps);
            }
            None => {
                same.push(shared.len());
                shared.push((hosts.into_iter().collect(), line));
            }
        }
    }
    let (mut found, mut by_hosts) = (Vec::new(), BTreeMap::new());
    for (hosts, line) in shared {
        let at = *by_hosts.entry(hosts.clone()).or_insert(found.len());
        if at == found.len() {
            found.push(Group { heading: heading(plan, &hosts), lines: Vec::new() });
        }
        found[at].lines.push(line);
    }
    found
}

fn heading(plan: &Plan, hosts: &BTreeSet<&str>) -> String {
    if hosts.len() > SINGLY {
        let known = hosts.iter().filter_map(|name| plan.subject.as_ref()?.hosts.get(*name));
        let addresses: Vec<String> = known.map(|host| host.address.to_string()).collect();
        let at = match addresses.is_empty() {
            true => String::new(),
            false => format!(" ({})", compress(addresses.iter().map(String::as_str))),
        };
        return format!("{} hosts: {}{at}", hosts.len(), compress(hosts.iter().copied()));
    }
    hosts.iter().map(|host| plan.host_label(host)).collect::<Vec<_>>().join(", ")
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
