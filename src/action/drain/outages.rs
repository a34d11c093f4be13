//! The times during which applications had no ready pod, as far as a run has seen them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::Utc;
use tokio::time::Instant;

use crate::cluster::api::{Application, Pod};
use crate::core::refusal::listed_up_to;

/// How many applications the summary names.
const LISTED: usize = 10;

#[derive(Default)]
pub(crate) struct Outages {
    /// The UIDs of the evicted pods, which an older reading still shows as ready.
    evicted: BTreeSet<String>,
    last_evictions: BTreeMap<Application, Instant>,
    /// Their pods do not serve, whatever the API says.
    pub(super) lost_nodes: BTreeSet<String>,
    open: BTreeMap<Application, Instant>,
    ended: BTreeMap<Application, Duration>,
}

impl Outages {
    pub(super) fn evicted(&mut self, pod: &Pod) {
        self.evicted.insert(pod.uid.clone());
        self.last_evictions.insert(pod.application(), Instant::now());
    }

    /// Records the present pods of an application that had one on a node which has been silent for this time.
    pub(super) fn observe_after_loss(&mut self, application: &Application, pods: &[&Pod], silence: Duration) {
        let lost = Instant::now().checked_sub(silence).unwrap_or_else(Instant::now);
        let begun = self.last_evictions.get(application).map_or(lost, |evicted| lost.max(*evicted));

        let open = self.open.entry(application.clone()).or_insert(begun);
        *open = begun.min(*open);
        self.observe(application, pods);
    }

    /// The applications that had no ready pod at their last reading.
    pub(crate) fn open(&self) -> Vec<Application> {
        self.open.keys().cloned().collect()
    }

    /// Records the present pods of an application that has served.
    pub(crate) fn observe(&mut self, application: &Application, pods: &[&Pod]) {
        let is_gone = |pod: &Pod| self.evicted.contains(&pod.uid) || self.lost_nodes.contains(&pod.node);
        let serving: Vec<&&Pod> = pods.iter().filter(|pod| pod.serves() && !is_gone(pod)).collect();
        if serving.is_empty() {
            self.open.entry(application.clone()).or_insert_with(Instant::now);
            return;
        }
        let Some(begun) = self.open.remove(application) else { return };

        // The last reading may be minutes ago, so the pod says when the outage has ended.
        let first_ready = serving.iter().filter_map(|pod| pod.ready_since).min();
        let ready_for = first_ready.and_then(|time| (Utc::now() - time).to_std().ok()).unwrap_or_default();
        if let Some(lasted) = begun.elapsed().checked_sub(ready_for) {
            *self.ended.entry(application.clone()).or_default() += lasted;
        }
    }

    /// The owner of the application wants no pod any more.
    pub(super) fn forget(&mut self, application: &Application) {
        self.open.remove(application);
    }

    /// A text like `without a ready pod: shop/statefulset/db for 26 s`, with the longest outage first.
    pub(crate) fn summary(&self) -> Option<String> {
        let mut totals = self.ended.clone();
        for (application, begun) in &self.open {
            *totals.entry(application.clone()).or_default() += begun.elapsed();
        }

        let mut totals = Vec::from_iter(totals);
        totals.sort_by_key(|(_, lasted)| std::cmp::Reverse(*lasted));
        let parts = totals.iter().map(|(application, lasted)| {
            let at_least = if self.open.contains_key(application) { "at least " } else { "" };
            format!("{application} for {at_least}{} s", lasted.as_secs().max(1))
        });
        (!totals.is_empty()).then(|| format!("without a ready pod: {}", listed_up_to(LISTED, parts)))
    }
}
