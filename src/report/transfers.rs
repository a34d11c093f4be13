//! The blobs and the images of a host as one line. Pure.

use std::collections::{BTreeMap, HashMap};

use crate::core::PhaseId;
use crate::core::ranges::compress;

/// The phases in which every step sends a blob or imports an image.
const PHASES: [PhaseId; 2] = [PhaseId::Distribute, PhaseId::Images];

/// The seconds of steps after which a line says how far a phase is.
const INTERIM_S: f64 = 600.0;

/// The steps of these phases that no line has shown yet.
#[derive(Debug, Default)]
pub(super) struct Transfers(HashMap<PhaseId, Transfer>);

#[derive(Debug, Default)]
struct Transfer {
    hosts: BTreeMap<String, Received>,
    /// The seconds of the steps since the last interim line.
    seconds: f64,
}

#[derive(Debug, Default)]
struct Received {
    count: usize,
    /// Whether a step of the host failed or did not run.
    is_incomplete: bool,
}

/// The phase with this name, if it is one that only transfers.
pub(super) fn transfer_phase(name: &str) -> Option<PhaseId> {
    PHASES.into_iter().find(|phase| phase.as_str() == name)
}

impl Transfers {
    /// Counts a blob or an image. Returns an interim line when the phase takes long.
    pub(super) fn received(&mut self, phase: PhaseId, host: &str, seconds: f64) -> Option<String> {
        let transfer = self.0.entry(phase).or_default();
        transfer.hosts.entry(host.to_owned()).or_default().count += 1;

        transfer.seconds += seconds;
        if transfer.seconds < INTERIM_S {
            return None;
        }
        transfer.seconds = 0.0;

        let count = transfer.hosts.values().map(|received| received.count).sum();
        let hosts = compress(transfer.hosts.keys().map(String::as_str));
        Some(format!("{}  {} so far on {hosts}", phase.as_str(), amount(phase, count)))
    }

    /// Records that the host lacks a blob or an image of the plan.
    pub(super) fn missed(&mut self, phase: PhaseId, host: &str) {
        self.0.entry(phase).or_default().hosts.entry(host.to_owned()).or_default().is_incomplete = true;
    }

    /// The lines for a host that starts a step of the phase named `started`. Its steps of other phases have ended.
    pub(super) fn of_host(&mut self, host: &str, started: &str) -> Vec<String> {
        let ended = PHASES.into_iter().filter(|phase| phase.as_str() != started);
        ended.filter_map(|phase| summary(phase, self.0.get_mut(&phase)?.hosts.remove_entry(host))).collect()
    }

    /// The line for the remaining hosts of a phase that has ended.
    pub(super) fn of_phase(&mut self, phase: PhaseId) -> Option<String> {
        summary(phase, self.0.remove(&phase)?.hosts)
    }
}

/// The line for those of the hosts that have everything.
fn summary(phase: PhaseId, hosts: impl IntoIterator<Item = (String, Received)>) -> Option<String> {
    let complete: Vec<_> = hosts.into_iter().filter(|(_, received)| !received.is_incomplete).collect();
    let result = match (phase, complete.len()) {
        (_, 0) => return None,
        (PhaseId::Images, 1) => "has its images",
        (PhaseId::Images, _) => "have their images",
        (_, 1) => "has its part of the bundle",
        (_, _) => "have their parts of the bundle",
    };

    let names = compress(complete.iter().map(|(host, _)| host.as_str()));
    let count = complete.iter().map(|(_, received)| received.count).sum();
    Some(format!("{}  {names} {result} ({})", phase.as_str(), amount(phase, count)))
}

fn amount(phase: PhaseId, count: usize) -> String {
    match (phase, count) {
        (PhaseId::Images, _) => format!("{count} imported"),
        (_, 1) => "1 blob".to_owned(),
        _ => format!("{count} blobs"),
    }
}
