//! The results of preflight checks.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::core::ranges::compress;
use crate::inventory::{Check, Inventory};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The finding is for information only.
    Warning,
    /// No host is changed as long as the check finds this.
    Error,
}

/// One result of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub check: Check,
    pub host: String,
    pub severity: Severity,
    /// The description of the problem.
    pub message: String,
    /// What the user can do about it.
    pub remedy: String,
}

/// Collects the findings of one check, and applies `preflight.ignore` to them.
pub struct Report {
    pub(super) check: Check,
    is_ignored: bool,
    host: String,
    findings: Vec<Finding>,
}

impl Report {
    /// Its findings are about the whole cluster, until [`Self::on`] names a host.
    #[must_use]
    pub fn new(inv: &Inventory, check: Check) -> Self {
        Self { check, is_ignored: inv.preflight.ignores(check), host: inv.cluster.name.clone(), findings: Vec::new() }
    }

    /// Sets the host of the findings that follow.
    pub fn on(&mut self, host: &str) -> &mut Self {
        host.clone_into(&mut self.host);
        self
    }

    pub fn add(&mut self, severity: Severity, message: impl Into<String>, remedy: impl Into<String>) {
        let severity = if self.is_ignored { Severity::Warning } else { severity };
        let host = self.host.clone();
        self.findings.push(Finding {
            check: self.check,
            host,
            severity,
            message: message.into(),
            remedy: remedy.into(),
        });
    }

    pub fn error(&mut self, message: impl Into<String>, remedy: impl Into<String>) {
        self.add(Severity::Error, message, remedy);
    }

    pub fn warning(&mut self, message: impl Into<String>, remedy: impl Into<String>) {
        self.add(Severity::Warning, message, remedy);
    }

    #[must_use]
    pub fn into_findings(self) -> Vec<Finding> {
        self.findings
    }
}

/// The checks that have run, and their findings.
#[derive(Debug, Default)]
pub struct Checked {
    pub checks: BTreeSet<Check>,
    pub findings: Vec<Finding>,
}

impl Checked {
    pub fn add(&mut self, check: Check, findings: Vec<Finding>) {
        self.checks.insert(check);
        self.findings.extend(findings);
    }
}

/// The remedy for a probe that failed or timed out.
pub(super) const SLOW_HOST: &str =
    "check that `systemctl status` and `df` answer on the host and that /run is not full, then run the command again";

impl std::fmt::Display for Finding {
    /// The form of a warning in a plan.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}: {}", self.host, self.check.name(), self.message)
    }
}

/// One finding for each cause, with the names of all its hosts.
pub fn by_cause<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<Finding> {
    let mut causes: Vec<(Finding, Vec<&str>)> = Vec::new();
    for finding in findings {
        let cause = Finding { host: String::new(), ..finding.clone() };
        match causes.iter_mut().find(|(other, _)| *other == cause) {
            Some((_, hosts)) => hosts.push(&finding.host),
            None => causes.push((cause, vec![&finding.host])),
        }
    }
    causes.into_iter().map(|(cause, hosts)| Finding { host: compress(hosts), ..cause }).collect()
}
