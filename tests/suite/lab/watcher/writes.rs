//! The client that writes to the API, and the proof that each confirmed write is still there.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::observation::Observation;
use super::{Shared, pause};
use crate::lab::harness::wait_for;

const CONFIG_MAPS: &str = "/api/v1/namespaces/watched/configmaps";
/// Each write adds a key to a ConfigMap, which takes this many.
const KEYS: usize = 50;

#[derive(Default)]
pub struct Writes {
    /// By its number, when the API has confirmed a write.
    confirmed: BTreeMap<usize, DateTime<Utc>>,
    watched: BTreeSet<usize>,
}

impl Writes {
    pub fn count(&self) -> usize {
        self.confirmed.len()
    }

    pub fn is_watched(&self) -> bool {
        !self.watched.is_empty()
    }
}

fn numbers_in(config_map: &Value) -> impl Iterator<Item = usize> {
    config_map["data"].as_object().into_iter().flatten().filter_map(|(key, _)| key.parse().ok())
}

pub(super) fn follow(shared: &Shared) {
    shared.follow(CONFIG_MAPS, |config_map, _| shared.state().writes.watched.extend(numbers_in(config_map)));
}

/// Writes one key after the other, and repeats a failed request once.
pub(super) fn run(shared: &Shared) {
    for number in (0..).take_while(|_| shared.runs()) {
        pause(400);
        let attempt = || {
            let (at, node) = (Utc::now(), shared.client_node().unwrap_or_default());
            write(shared, &node, number).map_err(|error| (at, node, error))
        };

        let result = attempt().or_else(|(at, node, error)| {
            shared.record(at, Observation::WriteRetried { node, error });
            pause(1000);
            attempt()
        });
        match result {
            Ok(()) => drop(shared.state().writes.confirmed.insert(number, Utc::now())),
            Err((at, node, error)) => {
                shared.record(at, Observation::WriteFailed { node, error });
                // A confirmed write proves the quorum.
                if !shared.has_quorum() {
                    shared.record(Utc::now(), Observation::NoQuorum);
                }
            }
        }
    }
}

fn write(shared: &Shared, node: &str, number: usize) -> Result<(), String> {
    let name = format!("writes-{}", number / KEYS);
    let object = json!({ "metadata": { "name": name }, "data": { number.to_string(): "" } }).to_string();

    let patch = ["--request", "PATCH", "--header", "Content-Type: application/merge-patch+json", "--data", &object];
    match shared.send(node, &format!("{CONFIG_MAPS}/{name}"), &patch) {
        Err(error) if error.ends_with("404") => shared.send(node, CONFIG_MAPS, &["--json", &object]).map(drop),
        other => other.map(drop),
    }
}

/// Records the confirmed writes that the API does not have, and those that the watch has not shown.
pub(super) fn verify(shared: &Shared) {
    let confirmed = shared.state().writes.confirmed.clone();
    let list = wait_for("the list of the writes", 60, || {
        shared.send(&shared.client_node().unwrap_or_default(), CONFIG_MAPS, &[])
    });
    let list: Value = serde_json::from_str(&list).unwrap();
    let stored: BTreeSet<usize> = list["items"].as_array().unwrap().iter().flat_map(numbers_in).collect();

    for _ in 0..60 {
        if stored.is_subset(&shared.state().writes.watched) {
            break;
        }
        pause(500);
    }

    let watched = shared.state().writes.watched.clone();
    for (number, at) in confirmed {
        if !stored.contains(&number) {
            shared.record(at, Observation::WriteLost);
        } else if !watched.contains(&number) {
            shared.record(at, Observation::WriteNotWatched);
        }
    }
}
