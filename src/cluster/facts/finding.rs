//! The result of a preflight check.

use serde::{Deserialize, Serialize};

use crate::core::ranges::compress;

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
    /// The name of the check, as in `preflight.ignore`.
    pub check: String,
    pub host: String,
    pub severity: Severity,
    /// The description of the problem.
    pub message: String,
    /// What the user can do about it.
    pub remedy: String,
}

/// The remedy for a probe that failed or timed out.
pub(super) const SLOW_HOST: &str =
    "check that `systemctl status` and `df` answer on the host and that /run is not full, then run the command again";

impl std::fmt::Display for Finding {
    /// The form of a warning in a plan.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}: {}", self.host, self.check, self.message)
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
