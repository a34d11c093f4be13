//! The differences between a cluster and one that provision would build.

use std::fmt::Write as _;

use serde::Serialize;

use crate::core::ranges::compress;

/// The most characters of a text, parts of which a node chooses.
const LONGEST: usize = 600;

/// What happens to a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// It stays as it is.
    Kept,
    /// The first `apply` changes it.
    Changed,
    /// It prevents the adoption.
    Refused,
}

/// One difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub verdict: Verdict,
    /// The nodes that have it. Empty when it is one of the cluster.
    pub hosts: Vec<String>,
    pub what: String,
    /// What follows from a kept one, the disruption by a change, or the remedy of a refusal.
    pub detail: String,
}

/// The result of `provision adopt`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Report {
    /// The name of the cluster.
    pub cluster: String,
    /// Its version of Kubernetes.
    pub version: String,
    /// `kubeadm`, `Kubespray`, `KubeKey` or `KubeMarine`.
    pub installer: String,
    pub differences: Vec<Difference>,
    /// The commands that complete the adoption. Empty when it is refused.
    pub next: Vec<String>,
}

/// A text as one line that is cut after a whole word.
fn line(text: &str) -> String {
    let mut line: String = text.chars().take(LONGEST).map(|c| if c.is_control() { ' ' } else { c }).collect();
    if text.chars().nth(LONGEST).is_some() {
        line.truncate(line.rfind(' ').unwrap_or(line.len()));
        line += " ...";
    }
    line
}

impl Report {
    /// Adds a difference of a node, or with an empty `host` of the cluster.
    pub fn add(&mut self, verdict: Verdict, host: &str, what: impl AsRef<str>, detail: impl AsRef<str>) {
        let (what, detail) = (line(what.as_ref()), line(detail.as_ref()));
        let hosts = Some(host.to_owned()).filter(|host| !host.is_empty());
        match self.differences.iter_mut().find(|d| d.verdict == verdict && d.what == what) {
            Some(same) => same.hosts.extend(hosts.filter(|host| !same.hosts.contains(host))),
            None => self.differences.push(Difference { verdict, hosts: hosts.into_iter().collect(), what, detail }),
        }
    }

    /// How many differences prevent the adoption.
    #[must_use]
    pub fn refusals(&self) -> usize {
        self.differences.iter().filter(|d| d.verdict == Verdict::Refused).count()
    }

    /// The report for people. That of a refused cluster has only the reasons, because they end some checks early.
    #[must_use]
    pub fn text(&self) -> String {
        let refused = [(Verdict::Refused, "Prevents the adoption", "Hint: ")];
        let others = [(Verdict::Changed, "Changed by the first apply", "Disruption: "), (Verdict::Kept, "Kept", "")];
        let (can, sections) = if self.refusals() == 0 { ("can", &others[..]) } else { ("cannot", &refused[..]) };
        let Self { cluster, version, installer, .. } = self;
        let mut out =
            line(&format!("Cluster {cluster} {can} be adopted: Kubernetes {version}, installed by {installer}")) + "\n";
        for (verdict, title, label) in sections {
            let _ = writeln!(out, "\n{title}");
            let mut all = self.differences.iter().filter(|d| d.verdict == *verdict).peekable();
            while let Some(d) = all.next() {
                let hosts =
                    if d.hosts.is_empty() { "cluster".into() } else { compress(d.hosts.iter().map(String::as_str)) };
                let _ = writeln!(out, "  {hosts}: {}", d.what);
                if *verdict != Verdict::Refused || all.peek().is_none_or(|next| next.detail != d.detail) {
                    let _ = writeln!(out, "      {label}{}", d.detail);
                }
            }
        }
        if !self.next.is_empty() {
            let _ = writeln!(out, "\nNext: review the inventory, then run\n  {}", self.next.join("\n  "));
        }
        out
    }
}
