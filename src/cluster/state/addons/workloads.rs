//! The releases of a namespace, their workloads, and the states that a component declares as ready.

use std::collections::BTreeMap;

use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};
use crate::inventory::Ready;

/// The longest line that is kept, in characters.
const LINE: usize = 700;
/// Pairs of texts in a fault that neither time nor another pod repairs.
const LASTING: [(&str, &str); 6] = [
    ("InvalidImageName", ""),
    ("ErrImageNeverPull", ""),
    ("ImagePull", ": not found"),
    ("StartError", ""),
    ("CreateContainerConfigError", "runAsNonRoot"),
    ("FailedCreate", "violates PodSecurity"),
];

/// What runs in a namespace.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Workloads {
    /// By release, the number and the status of its newest revision.
    releases: BTreeMap<String, (u64, String)>,
    workloads: Vec<Workload>,
    /// By pod or workload, why it does not run.
    faults: BTreeMap<String, String>,
    /// By DaemonSet, the nodes of its pods that are not ready.
    waiting: BTreeMap<String, Vec<String>>,
    /// The declared states that do not hold, as sentences.
    pub unready: Vec<String>,
}

/// A Deployment, a DaemonSet or a StatefulSet of a release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Workload {
    release: String,
    kind: String,
    name: String,
    ready: u64,
    wanted: u64,
}

impl Workload {
    /// Whether this is the name of the workload or of one of its pods.
    fn has(&self, name: &str) -> bool {
        name.strip_prefix(&self.name).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    }
}

impl Workloads {
    /// The probe of a control plane for a namespace and for these states.
    #[must_use]
    pub fn probe(namespace: &str, ready: &[Ready]) -> Probe {
        let args: Vec<String> =
            [namespace.to_owned()].into_iter().chain(ready.iter().flat_map(Ready::arguments)).collect();
        Query::Workloads.probe(&args.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Reads the answer to [`probe`](Self::probe).
    ///
    /// Errors: the script failed, or its output is incomplete.
    pub fn read(answer: &Answer) -> Result<Self> {
        let unreadable = || Error::failed("the list of workloads is incomplete");
        let mut lines = answer.output()?.lines();
        if lines.next_back() != Some("end") {
            return Err(unreadable());
        }
        let mut all = Self::default();
        for line in lines {
            all.add(&line.chars().take(LINE).collect::<String>()).ok_or_else(unreadable)?;
        }
        Ok(all)
    }

    fn add(&mut self, line: &str) -> Option<()> {
        let (key, rest) = line.split_once(' ')?;
        match (key, &rest.split_whitespace().collect::<Vec<_>>()[..]) {
            ("release", [name, revision, status]) => {
                let revision = (revision.parse().ok()?, (*status).to_owned());
                let newest = self.releases.entry((*name).to_owned()).or_default();
                *newest = revision.max(std::mem::take(newest));
            }
            ("workload", [release, kind, name, ready, wanted]) => {
                let [release, kind, name] = [release, kind, name].map(|word| (*word).to_owned());
                self.workloads.push(Workload {
                    release,
                    kind,
                    name,
                    ready: ready.parse().ok()?,
                    wanted: wanted.parse().ok()?,
                });
            }
            // The first container that does not start is the cause: the others may wait for it.
            ("fault", [name, why @ ..]) => {
                self.faults.entry((*name).to_owned()).or_insert_with(|| why.join(" "));
            }
            ("waits", [owner, node]) => self.waiting.entry((*owner).to_owned()).or_default().push((*node).to_owned()),
            ("unready", _) => self.unready.push(rest.to_owned()),
            _ => return None,
        }
        Some(())
    }

    /// The status of the newest revision of a release, like `deployed`. `None` when it is not installed.
    #[must_use]
    pub fn status(&self, release: &str) -> Option<&str> {
        self.releases.get(release).map(|(_, status)| status.as_str())
    }

    /// Whether no pod can do the job of those that the workload lacks. Each pod of a DaemonSet serves its own node, so only
    /// those on the nodes `absent` are excused.
    #[must_use]
    pub fn is_broken(&self, workload: &Workload, absent: &[&str]) -> bool {
        let Workload { kind, name, ready, wanted, .. } = workload;
        let waiting = self.waiting.get(name).map_or(&[][..], Vec::as_slice);
        let is_excused = waiting.iter().all(|node| absent.contains(&node.as_str()))
            && ready.saturating_add(waiting.len() as u64) >= *wanted;
        ready < wanted && (*ready == 0 || kind == "DaemonSet" && !is_excused)
    }

    fn of<'a>(&'a self, release: &'a str) -> impl Iterator<Item = &'a Workload> {
        self.workloads.iter().filter(move |workload| workload.release == release)
    }

    /// The workloads of a release that lack a pod or have one that does not run, each with a sentence.
    #[must_use]
    pub fn problems<'a>(&'a self, release: &'a str) -> Vec<(&'a Workload, String)> {
        let describe = |workload: &'a Workload| {
            let Workload { kind, name, ready, wanted, .. } = workload;
            let fault = self.faults.iter().find(|(pod, _)| workload.has(pod));
            let why = fault.map(|(pod, why)| format!("; {pod}: {why}")).unwrap_or_default();
            (ready < wanted || fault.is_some())
                .then(|| (workload, format!("{kind} {name} has {ready} of {wanted} pods ready{why}")))
        };
        self.of(release).filter_map(describe).collect()
    }

    /// The pods and workloads of a release with a fault that does not heal, each with the fault.
    pub fn lasting<'a>(&'a self, release: &'a str) -> impl Iterator<Item = (&'a String, &'a String)> {
        let lasts = |why: &str| LASTING.iter().any(|(reason, text)| why.contains(reason) && why.contains(text));
        self.faults.iter().filter(move |(pod, why)| lasts(why) && self.of(release).any(|workload| workload.has(pod)))
    }
}
