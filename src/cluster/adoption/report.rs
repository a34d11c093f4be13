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
    /// `kubeadm`, `Kubespray` or `KubeKey`.
    pub installer: String,
    pub differences: Vec<Difference>,
}

impl Report {
    /// Adds a difference of a node, or with an empty `host` of the cluster.
    pub fn add(&mut self, verdict: Verdict, host: &str, what: impl AsRef<str>, detail: impl AsRef<str>) {
        let line = |text: &str| text.chars().take(LONGEST).map(|c| if c.is_control() { ' ' } else { c }).collect();
        let (what, detail): (String, String) = (line(what.as_ref()), line(detail.as_ref()));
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

    /// The report for people.
    #[must_use]
    pub fn text(&self) -> String {
        let mut out =
            format!("Cluster {}: Kubernetes {}, installed by {}\n", self.cluster, self.version, self.installer);
        for (verdict, title, label) in [
            (Verdict::Kept, "Kept", ""),
            (Verdict::Changed, "Changed by the first apply", "Disruption: "),
            (Verdict::Refused, "Prevents the adoption", "Hint: "),
        ] {
            for (at, d) in self.differences.iter().filter(|d| d.verdict == verdict).enumerate() {
                if at == 0 {
                    let _ = writeln!(out, "\n{title}");
                }
                let hosts =
                    if d.hosts.is_empty() { "cluster".into() } else { compress(d.hosts.iter().map(String::as_str)) };
                let _ = writeln!(out, "  {hosts}: {}\n      {label}{}", d.what, d.detail);
            }
        }
        out
    }
}
