//! The result of an audit, and its form as text.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

use super::catalogue::Topic;

/// The result of an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// Every host has what the item requires.
    Passed,
    /// A host differs, or could not be read.
    Failed,
    /// A waiver of the inventory accepts the difference.
    Waived,
    /// Every cluster of provision differs, for the given reason.
    Explained,
    /// A person has to judge the item.
    Manual,
    /// The cluster has no such part.
    NotApplicable,
}

impl Status {
    /// The status as a word.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "FAILED",
            Self::Waived => "waived",
            Self::Explained => "explained",
            Self::Manual => "manual",
            Self::NotApplicable => "not applicable",
        }
    }
}

/// What was found on one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Evidence {
    /// The host.
    pub host: String,
    /// What was read, and its value.
    pub found: String,
    /// Whether this is what the item requires.
    pub passes: bool,
    /// Whether the value could be read.
    #[serde(skip)]
    pub known: bool,
}

/// The result of one item.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    /// The number in the benchmark.
    pub id: String,
    /// What holds when the item passes.
    pub title: String,
    /// The key of the topic.
    pub topic: String,
    /// The result.
    pub status: Status,
    /// Why a difference is accepted, or why a waiver does not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What was found, by host.
    pub evidence: Vec<Evidence>,
    /// What to do when the item fails.
    pub remedy: String,
}

/// The result of an audit.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// The cluster's name.
    pub cluster: String,
    /// The version of Kubernetes in the inventory.
    pub kubernetes: String,
    /// The benchmark whose numbers the items have.
    pub benchmark: String,
    /// The results, in the order of the benchmark.
    pub findings: Vec<Finding>,
    /// The hosts of which the audit has no evidence, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped: BTreeMap<String, String>,
    /// The topics, with the controls of other frameworks.
    pub topics: BTreeMap<String, Topic>,
}

/// The number of items by result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Counts {
    pub passed: usize,
    pub failed: usize,
    pub waived: usize,
    pub explained: usize,
    pub manual: usize,
    pub not_applicable: usize,
}

impl Counts {
    /// The numbers in a sentence.
    #[must_use]
    pub fn words(&self) -> String {
        let Self { passed, failed, waived, explained, manual, not_applicable } = self;
        format!(
            "{passed} passed, {failed} failed, {waived} waived, {explained} explained, {manual} manual, {not_applicable} not applicable"
        )
    }
}

impl Report {
    /// The numbers of the results, and the hosts that they do not cover.
    #[must_use]
    pub fn words(&self) -> String {
        let skipped = crate::inventory::skipped_lines(&self.skipped);
        skipped.iter().fold(self.counts().words(), |words, hosts| format!("{words}; no evidence of {hosts}"))
    }

    /// Counts the items by result.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let count = |status| self.findings.iter().filter(|f| f.status == status).count();
        Counts {
            passed: count(Status::Passed),
            failed: count(Status::Failed),
            waived: count(Status::Waived),
            explained: count(Status::Explained),
            manual: count(Status::Manual),
            not_applicable: count(Status::NotApplicable),
        }
    }
}

/// The report as text: every item that did not pass, and with `all` the others too.
#[must_use]
pub fn text(report: &Report, all: bool) -> String {
    let mut out = format!("{}, cluster {}\n\n", report.benchmark, report.cluster);
    let quiet = [Status::Passed, Status::NotApplicable];
    for finding in report.findings.iter().filter(|f| all || !quiet.contains(&f.status)) {
        let _ = writeln!(out, "{:9} {:7} {}", finding.status.word(), finding.id, finding.title);
        let shown = finding.evidence.iter().filter(|e| all || !e.passes);
        for Evidence { host, found, .. } in shown {
            let _ = writeln!(out, "          {host}: {found}");
        }
        if let Some(reason) = &finding.reason {
            let _ = writeln!(out, "          Reason: {reason}");
        }
        if matches!(finding.status, Status::Failed | Status::Manual) {
            let _ = writeln!(out, "          Hint: {}", finding.remedy);
        }
    }
    let _ = writeln!(out, "\n{}", report.words());
    out
}
