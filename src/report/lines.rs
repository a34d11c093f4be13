//! Events as lines of text. Pure: the lines depend only on the events.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::core::escape::visible;
use crate::core::ranges::compress;
use crate::core::span::duration_words;
use crate::core::{Event, Outcome, PHASES, PhaseId, spec};

/// With more hosts than this, changes are shown by phase and group of hosts.
const FEW_HOSTS: usize = 8;
/// The seconds of steps after which their group is shown, although neither its phase nor its wave has ended.
const GROUP_S: f64 = 600.0;

/// Turns events into lines.
#[derive(Debug, Default)]
pub struct Lines {
    verbose: bool,
    /// Whether to print the start and the notes of a lab's steps, which take long. Bars show them by themselves.
    announces: bool,
    /// The lines that were shown, if only the start of each phase and what goes wrong are shown.
    by_phase: Option<BTreeSet<String>>,
    steps: usize,
    ended: usize,
    counts: Counts,
    /// The titles of the running steps, by id.
    titles: HashMap<String, String>,
    /// The last note of each running step, by id.
    notes: HashMap<String, String>,
    /// The number of steps and the seconds of each phase that has ended.
    phases: Vec<(PhaseId, usize, f64)>,
    phase_steps: HashMap<PhaseId, usize>,
    host_width: usize,
    hosts: BTreeSet<String>,
    /// By phase, the changes that are not shown yet.
    groups: BTreeMap<String, Group>,
}

#[derive(Debug, Default)]
struct Group {
    hosts: BTreeSet<String>,
    changed: usize,
    seconds: f64,
}

#[derive(Debug, Default)]
struct Counts {
    changed: usize,
    unchanged: usize,
    failed: usize,
    skipped: usize,
}

impl Lines {
    /// `verbose`: also print steps that change nothing, skipped steps, and notes.
    #[must_use]
    pub fn new(verbose: bool) -> Self {
        Self { verbose, ..Self::default() }
    }

    /// As [`Self::new`], for output without bars: also prints the start of a lab's steps, because they take minutes.
    #[must_use]
    pub fn alone(verbose: bool) -> Self {
        Self { announces: true, ..Self::new(verbose) }
    }

    /// Only a line at the start of each phase, and lines for what goes wrong.
    #[must_use]
    pub fn by_phase() -> Self {
        Self { by_phase: Some(BTreeSet::new()), ..Self::default() }
    }

    fn announces(&self, step: &str) -> bool {
        self.announces && phase(step) == "lab"
    }

    /// Returns the lines for the next event, often none. They are escaped for a terminal.
    pub fn take(&mut self, event: &Event) -> Vec<String> {
        match event {
            Event::Note { step, text } if self.titles.contains_key(step) => {
                _ = self.notes.insert(step.clone(), text.clone())
            }
            Event::StepEnded { step, .. } => _ = self.notes.remove(step),
            _ => {}
        }

        let mut lines = self.lines(event);
        if let Some(shown) = &mut self.by_phase
            && !is_trouble(event)
        {
            lines = phase_line(event).filter(|line| shown.insert(line.clone())).into_iter().collect();
        }
        lines.iter().map(|line| one_line(line)).collect()
    }

    fn lines(&mut self, event: &Event) -> Vec<String> {
        match event {
            Event::Started { command, steps, operation } => {
                // An operation may execute several plans.
                (self.steps, self.ended) = (*steps, 0);
                if self.verbose { vec![format!("{command} {operation}: {steps} steps")] } else { Vec::new() }
            }
            Event::PhaseStarted { phase, steps } => {
                self.phase_steps.insert(*phase, *steps);
                if self.verbose { vec![format!("{}: {steps} steps", spec(*phase).title)] } else { Vec::new() }
            }
            Event::PhaseEnded { phase, seconds } => {
                let steps = self.phase_steps.remove(phase).unwrap_or(0);
                self.phases.push((*phase, steps, *seconds));
                self.group(phase.as_str())
            }
            Event::StepStarted { step, host, title } => {
                self.host_width = self.host_width.max(host.len());
                if PHASES.map(PhaseId::as_str).contains(&phase(step)) {
                    self.hosts.insert(host.clone());
                }
                self.titles.insert(step.clone(), title.clone());
                if self.announces(step) { vec![self.aside(step, "started")] } else { Vec::new() }
            }
            Event::Note { step, text } if step == PhaseId::Distribute.as_str() => vec![format!("{step}: {text}")],
            Event::Note { step, text } if self.verbose || self.announces(step) || text.starts_with("Warning: ") => {
                vec![self.aside(step, text)]
            }
            // A release, a check or a drain may be awaited for many minutes, and its notes say why. Those of a stop name
            // the pods that were killed.
            Event::Note { step, text }
                if [PhaseId::Addons, PhaseId::Verify].map(PhaseId::as_str).contains(&phase(step))
                    && self.hosts.len() <= FEW_HOSTS
                    || [PhaseId::Addons, PhaseId::Stop].map(PhaseId::as_str).contains(&phase(step))
                    || waits_for_applications(step) =>
            {
                vec![self.aside(step, text)]
            }
            Event::Retry { step, attempt, error } => {
                vec![self.aside(step, &format!("attempt {attempt} after: {error}"))]
            }
            Event::StepEnded { step, host, outcome, seconds } => self.step_ended(step, host, outcome, *seconds),
            Event::TimeLeft { hosts, left } => {
                vec![format!("turn of {}; time left: {left}", compress(hosts.iter().map(String::as_str)))]
            }
            Event::StillRunning { step, seconds } => vec![self.aside(step, &self.wait_of(step, *seconds))],
            Event::Stopping { running } => vec![format!(
                "stopping: running steps ({running}) and the present turn end, nothing else starts; a second Ctrl-C stops at once"
            )],
            Event::Ended { ok, seconds, .. } => self.table(*ok, *seconds),
            // The plan that was shown before contains the drift.
            Event::Approved(_)
            | Event::Drift(_)
            | Event::Note { .. }
            | Event::Progress { .. }
            | Event::Command { .. }
            | Event::FileWritten { .. }
            | Event::LoggedIn { .. }
            | Event::HostSkipped { .. }
            | Event::Unknown => Vec::new(),
        }
    }

    fn step_ended(&mut self, step: &str, host: &str, outcome: &Outcome, seconds: f64) -> Vec<String> {
        self.ended += 1;
        self.host_width = self.host_width.max(host.len());
        let (notable, how) = match outcome {
            Outcome::Unchanged => {
                self.counts.unchanged += 1;
                (false, format!("unchanged {seconds:.1}s"))
            }
            Outcome::Changed => {
                self.counts.changed += 1;
                (true, format!("changed {seconds:.1}s"))
            }
            Outcome::Skipped { why } => {
                self.counts.skipped += 1;
                (false, format!("skipped: {why}"))
            }
            Outcome::Failed { error } => {
                self.counts.failed += 1;
                (true, format!("FAILED {seconds:.1}s: {}", one_line(error)))
            }
        };
        let title = self.titles.remove(step).unwrap_or_else(|| what(step).to_owned());
        let is_single = matches!(outcome, Outcome::Failed { .. }) || phase(step) == PhaseId::Addons.as_str();
        if self.hosts.len() > FEW_HOSTS && !self.verbose && !is_single {
            let ends_wave = what(step).starts_with("gate-") || what(step).starts_with("wave-");
            let group = self.groups.entry(phase(step).to_owned()).or_default();
            if notable && !ends_wave {
                group.hosts.insert(host.to_owned());
                (group.changed, group.seconds) = (group.changed + 1, group.seconds + seconds);
            }
            return if ends_wave || group.seconds > GROUP_S { self.group(phase(step)) } else { Vec::new() };
        }
        if !notable && !self.verbose {
            return Vec::new();
        }
        vec![format!("{} {}  {host:<hosts$}  {title}  {how}", self.number(), phase(step), hosts = self.host_width)]
    }

    /// The line for the changes of a phase that are not shown yet.
    fn group(&mut self, phase: &str) -> Vec<String> {
        let Group { hosts, changed, .. } = self.groups.remove(phase).unwrap_or_default();
        let line =
            format!("{} {phase}  {}  {changed} changed", self.number(), compress(hosts.iter().map(String::as_str)));
        (changed > 0).then_some(line).into_iter().collect()
    }

    fn number(&self) -> String {
        let width = self.steps.to_string().len();
        // When a bundle is locked or built, the number of steps is not known in advance.
        match self.steps {
            0 => format!("[{}]", self.ended),
            all => format!("[{:>width$}/{all}]", self.ended),
        }
    }

    /// How long a step has run, and what it last said that it waits for.
    fn wait_of(&self, step: &str, seconds: u64) -> String {
        let note = self.notes.get(step).map(|note| format!("; {note}")).unwrap_or_default();
        format!("running for {}{note}", duration_words(seconds))
    }

    /// Returns a line about a running step, aligned with the columns of the steps that have ended.
    fn aside(&self, step: &str, text: &str) -> String {
        let indent = 2 * self.steps.to_string().len() + "[/]".len();
        let title = self.titles.get(step).map_or_else(|| what(step), String::as_str);
        format!("{:indent$} {}  {title}: {}", "", phase_and_host(step), one_line(text))
    }

    fn table(&self, ok: bool, seconds: f64) -> Vec<String> {
        let mut phases = self.phases.clone();
        phases.sort_unstable_by_key(|p| p.0);
        let width = phases.iter().map(|p| p.0.as_str().len()).chain(["phase".len()]).max().unwrap_or(0);
        let mut lines = Vec::new();
        if !phases.is_empty() {
            lines.push(format!("{:<width$}  {:>5}  {:>8}", "phase", "steps", "seconds"));
            for (phase, steps, seconds) in &phases {
                lines.push(format!("{:<width$}  {steps:>5}  {seconds:>8.1}", phase.as_str()));
            }
        }
        let Counts { changed, unchanged, failed, skipped } = self.counts;
        let mut counts = vec![format!("{changed} changed"), format!("{unchanged} unchanged")];
        counts.extend((failed > 0).then(|| format!("{failed} failed")));
        counts.extend((skipped > 0).then(|| format!("{skipped} not run")));
        let word = if ok { "done" } else { "not done" };
        lines.push(format!("{word} in {seconds:.1}s: {}", counts.join(", ")));
        lines
    }
}

fn is_trouble(event: &Event) -> bool {
    matches!(
        event,
        Event::StepEnded { outcome: Outcome::Failed { .. }, .. } | Event::Retry { .. } | Event::Stopping { .. }
    )
}

/// The line for the start of a phase. Each step of a lab's creation counts as a phase.
fn phase_line(event: &Event) -> Option<String> {
    let title = match event {
        Event::PhaseStarted { phase, .. } => spec(*phase).title,
        Event::StepStarted { step, title, .. } if phase(step) == "lab" => title,
        _ => return None,
    };
    let (first, rest) = title.split_at_checked(1)?;
    Some(format!("lab: {}{rest}", first.to_lowercase()))
}

/// The phase in a step's id, `<phase>/<host>/<what>`.
fn phase(step: &str) -> &str {
    step.split('/').next().unwrap_or(step)
}

fn phase_and_host(step: &str) -> String {
    step.splitn(3, '/').take(2).collect::<Vec<_>>().join("  ")
}

/// Whether the step waits for storage, for evictions or for the successors of pods.
fn waits_for_applications(step: &str) -> bool {
    matches!(what(step), "cordon" | "drain" | "uncordon") || what(step).starts_with("evacuate-")
}

/// The part of a step's id after its phase and host.
fn what(step: &str) -> &str {
    step.splitn(3, '/').last().unwrap_or(step)
}

/// Returns `text` without line breaks and other control characters, which could imitate lines or control a terminal.
pub(super) fn one_line(text: &str) -> String {
    let words: Vec<&str> = text.split(|c: char| c.is_control()).filter(|part| !part.is_empty()).collect();
    visible(&words.join(" ")).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_step_says_how_long_it_has_run_and_what_it_waits_for() {
        let (mut lines, step) = (Lines::new(false), || "upgrade-worker/w1/version".to_owned());
        lines.take(&Event::StepStarted { step: step(), host: "w1".into(), title: "wait for w1".into() });
        lines.take(&Event::Note { step: step(), text: "w1 is not Ready".into() });

        let shown = lines.take(&Event::StillRunning { step: step(), seconds: 60 }).concat();
        assert!(shown.ends_with("wait for w1: running for 60 s; w1 is not Ready"), "{shown}");
    }

    #[test]
    fn reason_of_a_wait_for_applications_is_shown_without_verbose() {
        let lines = |step: &str| Lines::new(false).take(&Event::Note { step: step.into(), text: "why".into() }).len();
        assert_eq!(["reboot/w1/cordon", "reboot/w1/uncordon", "leave/cp1/evacuate-w1"].map(lines), [1; 3]);
        assert_eq!(lines("reboot/w1/ready"), 0);
    }
}
