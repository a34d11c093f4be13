//! The health of the components of the platform and of the charts.

use serde::Serialize;

use super::hosts::Health;
use super::input::StatusInput;
use crate::cluster::state::Workloads;
use crate::cluster::state::addons::manifest_objects::ManifestObjects;
use crate::host::Probe;
use crate::inventory::Inventory;

/// The number of problems that are kept for each component.
const PROBLEMS: usize = 10;

/// An addon of kubeadm, a manifest, a component of the platform, or a chart of the inventory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ComponentRow {
    /// The name of the addon, the manifest, the component or the release.
    pub name: String,
    /// The namespace of its releases. Empty for a manifest.
    pub namespace: String,
    /// A chart of `[[charts]]` is an application, so its worst health is `attention`.
    pub health: Health,
    /// What does not run, as sentences.
    pub problems: Vec<String>,
    /// What the site has changed, and `apply` keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

impl ComponentRow {
    /// A row with the health of its worst problem. That problem must be the first.
    pub(super) fn new(namespace: &str, name: &str, problems: Vec<(Health, String)>) -> Self {
        let health = problems.first().map_or(Health::Healthy, |(health, _)| *health);
        let problems = problems.into_iter().take(PROBLEMS).map(|(_, words)| words).collect();
        Self { name: name.into(), namespace: namespace.into(), health, problems, note: None }
    }

    /// What the text calls it.
    pub(super) fn label(&self) -> String {
        let Self { name, namespace, .. } = self;
        if namespace.is_empty() { format!("manifest {name}") } else { format!("{namespace}/{name}") }
    }
}

/// What is probed for one row.
struct Subject {
    name: String,
    namespace: String,
    releases: Vec<String>,
    probe: Probe,
    /// The health when it does not work.
    worst: Health,
}

fn subjects(inv: &Inventory) -> Vec<Subject> {
    let mut charts: Vec<_> = inv.charts.iter().collect();
    let mut all = Vec::new();
    for entry in inv.declared_components() {
        let own = charts.extract_if(.., |chart| entry.has_release(&chart.namespace, &chart.name));
        let (releases, probe) =
            (own.map(|c| c.name.clone()).collect(), Workloads::probe(&entry.namespace, &entry.ready));
        all.push(Subject { name: entry.name, namespace: entry.namespace, releases, probe, worst: Health::Bad });
    }
    charts.retain(|chart| !chart.is_objects());
    all.extend(charts.into_iter().map(|chart| Subject {
        name: chart.name.clone(),
        namespace: chart.namespace.clone(),
        releases: vec![chart.name.clone()],
        probe: Workloads::probe(&chart.namespace, &[]),
        worst: Health::Attention,
    }));
    all
}

/// The probes for the control plane that reports the state of the cluster.
#[must_use]
pub fn component_probes(inv: &Inventory) -> Vec<Probe> {
    let mut all = Vec::new();
    for Subject { namespace, releases, probe, .. } in subjects(inv) {
        all.extend(releases.iter().map(|release| ManifestObjects::release_probe(&namespace, release)).chain([probe]));
    }
    all.sort();
    all.dedup();
    all
}

/// A sentence for each object of a release that was deleted.
fn deleted(seen: &StatusInput<'_>, namespace: &str, release: &str) -> Vec<String> {
    match seen.of_cluster(&ManifestObjects::release_probe(namespace, release)).and_then(ManifestObjects::read) {
        Ok(ManifestObjects::Unrecorded) => Vec::new(),
        Ok(ManifestObjects::Recorded { missing, .. }) => {
            missing.into_iter().map(|words| format!("{words}; `provision apply` creates it again")).collect()
        }
        Err(error) => vec![format!("the objects of release {release} are unknown: {}", error.in_short())],
    }
}

/// The problems, each with whether the subject does not work because of it.
fn problems(seen: &StatusInput<'_>, subject: &Subject, absent: &[&str]) -> Vec<(bool, String)> {
    let state = match seen.of_cluster(&subject.probe).and_then(Workloads::read) {
        Ok(state) => state,
        Err(error) => return vec![(true, format!("unknown: {}", error.in_short()))],
    };
    let mut all = Vec::new();
    for release in &subject.releases {
        match state.status(release) {
            None => all.push((true, format!("release {release} is not installed"))),
            Some("deployed") => {}
            Some(status) => all.push((status.starts_with("uninstall"), format!("release {release} is {status}"))),
        }
        all.extend(deleted(seen, &subject.namespace, release).into_iter().map(|words| (true, words)));
        let workloads = state.problems(release).into_iter();
        all.extend(workloads.map(|(workload, words)| (state.is_broken(workload, absent), words)));
    }
    all.extend(state.unready.into_iter().map(|words| (true, words)));
    all.sort_by_key(|(breaks, _)| !breaks);
    all
}

/// The rows in the order of installation.
pub(super) fn components(seen: &StatusInput<'_>) -> Vec<ComponentRow> {
    let absent = seen.node_objects().iter().filter(|object| seen.inv.skips(&object.name) && !object.ready);
    let absent: Vec<&str> = absent.map(|object| object.name.as_str()).collect();
    let row = |subject: Subject| {
        let health = |(breaks, words)| (if breaks { subject.worst } else { Health::Attention }, words);
        let problems = problems(seen, &subject, &absent).into_iter().map(health);
        ComponentRow::new(&subject.namespace, &subject.name, problems.collect())
    };
    subjects(seen.inv).into_iter().map(row).collect()
}
