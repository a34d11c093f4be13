//! The steps of plans that have run, as the journals have them.

use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use provision::core::{Event, Outcome, PHASES, PhaseId, Turns};
use provision::engine::Entry;

#[derive(Debug, Clone)]
pub struct Step {
    pub phase: PhaseId,
    /// The second part of its id: the node that the step is about, whichever host runs it.
    pub node: String,
    /// The last part of its id.
    pub name: String,
    pub title: String,
    pub started: DateTime<Utc>,
    /// `None` while it runs, and when its command was killed.
    pub ended: Option<DateTime<Utc>>,
    /// The time of the last line of its journal.
    pub end_of_run: DateTime<Utc>,
    pub has_failed: bool,
}

impl Step {
    /// Whether the step may restart something that serves.
    pub fn disrupts(&self) -> bool {
        self.phase.turns() != Turns::None || self.name == "watches"
    }

    /// The last time at which the step is known to have run.
    pub fn last_sign(&self) -> DateTime<Utc> {
        self.ended.unwrap_or(self.end_of_run)
    }
}

/// The steps that have started since this time, without those that had nothing to change.
pub fn since(begun: DateTime<Utc>, journals: &[PathBuf]) -> Vec<Step> {
    let is_recent = |path: &&PathBuf| DateTime::<Utc>::from(path.metadata().unwrap().modified().unwrap()) >= begun;
    let mut steps: Vec<Step> = journals.iter().filter(is_recent).flat_map(|path| read(path)).collect();

    steps.retain(|step| step.started >= begun);
    steps.sort_by_key(|step| step.started);
    steps
}

fn read(journal: &Path) -> Vec<Step> {
    let text = std::fs::read_to_string(journal).unwrap();
    // A kill may have cut the last line.
    let entries: Vec<Entry> = text.lines().skip(1).filter_map(|line| serde_json::from_str(line).ok()).collect();
    let Some(end_of_run) = entries.last().map(|entry| entry.at.parse().unwrap()) else { return Vec::new() };

    let mut steps: Vec<(String, Step)> = Vec::new();
    for Entry { at, event, .. } in entries {
        let at = at.parse().unwrap();
        match event {
            Event::StepStarted { step: id, host, title } => {
                let parts: Vec<&str> = id.split('/').collect();
                let Some(phase) = PHASES.into_iter().find(|phase| phase.as_str() == parts[0]) else { continue };
                let node = if parts.len() > 2 { parts[1].to_owned() } else { host };
                let name = parts[parts.len() - 1].to_owned();

                let step = Step { phase, node, name, title, started: at, ended: None, end_of_run, has_failed: false };
                steps.push((id, step));
            }
            Event::StepEnded { step: id, outcome, .. } => {
                let Some(place) = steps.iter().rposition(|(own, step)| *own == id && step.ended.is_none()) else {
                    continue;
                };
                steps[place].1.ended = Some(at);
                steps[place].1.has_failed = matches!(outcome, Outcome::Failed { .. });
                if outcome == Outcome::Unchanged {
                    steps.remove(place);
                }
            }
            _ => {}
        }
    }
    steps.into_iter().map(|(_, step)| step).collect()
}
