//! Events as lines of text. Pure: the lines depend only on the events.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::local::Local;
use super::transfers::{Transfers, transfer_phase};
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
    /// The phases that have ended, by id and name. An operation may run a phase in several plans.
    phases: BTreeMap<(PhaseId, &'static str), PhaseTotal>,
    /// By id, the names of the phases of the running plan.
    names: HashMap<&'static str, &'static str>,
    phase_steps: HashMap<PhaseId, usize>,
    host_width: usize,
    hosts: BTreeSet<String>,
    /// By phase, the changes that are not shown yet.
    groups: BTreeMap<String, Group>,
    transfers: Transfers,
}

#[derive(Debug, Default)]
struct PhaseTotal {
    steps: usize,
    seconds: f64,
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
    /// `verbose`: also print each blob and image, steps that change nothing, skipped steps, and notes.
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

    /// Shows a phase of the running plan under this name.
    pub fn name_phase(&mut self, phase: PhaseId, name: &'static str) {
        self.names.insert(phase.as_str(), name);
    }

    /// The name for people of the phase with this id.
    pub fn name<'a>(&self, phase: &'a str) -> &'a str {
        self.names.get(phase).copied().unwrap_or(phase)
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
                self.names.clear();
                if self.verbose { vec![format!("{command} {operation}: {steps} steps")] } else { Vec::new() }
            }
            Event::PhaseStarted { phase, steps } => {
                self.phase_steps.insert(*phase, *steps);
                let name = self.name(phase.as_str());
                let title = if name == phase.as_str() { spec(*phase).title } else { name };
                if self.verbose { vec![format!("{title}: {steps} steps")] } else { Vec::new() }
            }
            Event::PhaseEnded { phase, seconds } => {
                let name = self.name(phase.as_str());
                let total = self.phases.entry((*phase, name)).or_default();
                total.steps += self.phase_steps.remove(phase).unwrap_or(0);
                total.seconds += seconds;

                let summary = self.transfers.of_phase(*phase);
                [self.numbered(summary), self.group(phase.as_str())].concat()
            }
            Event::StepStarted { step, host, title } => {
                self.titles.insert(step.clone(), title.clone());
                if Local::of(step).is_some() {
                    return if self.announces(step) { vec![self.aside(step, "started")] } else { Vec::new() };
                }

                self.host_width = self.host_width.max(host.len());
                if PHASES.map(PhaseId::as_str).contains(&phase(step)) {
                    self.hosts.insert(host.clone());
                }
                if self.hosts.len() > FEW_HOSTS {
                    return Vec::new();
                }

                let summaries = self.transfers.of_host(host, phase(step));
                self.numbered(summaries)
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
        // A stop skips the later steps while the present one still runs.
        self.ended += usize::from(self.verbose || !matches!(outcome, Outcome::Skipped { .. }));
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
        let is_failed = matches!(outcome, Outcome::Failed { .. });

        if let Some(local) = Local::of(step) {
            let is_shown = self.verbose || is_failed || notable && !local.is_detail();
            return is_shown.then(|| local.ended(&title, outcome, seconds)).into_iter().collect();
        }

        if let Some(transfer) = transfer_phase(phase(step)).filter(|_| !self.verbose) {
            match outcome {
                Outcome::Changed => {
                    let interim = self.transfers.received(transfer, host, seconds);
                    return self.numbered(interim);
                }
                Outcome::Failed { .. } | Outcome::Skipped { .. } => self.transfers.missed(transfer, host),
                Outcome::Unchanged => {}
            }
        }

        // The next step installs the chart or the manifest that this one sends.
        let sends_addon = phase(step) == PhaseId::Addons.as_str() && what(step).starts_with("blob-");
        let notable = is_failed || notable && !sends_addon;

        let is_single = is_failed || phase(step) == PhaseId::Addons.as_str();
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
        let name = self.name(phase(step));
        vec![format!("{} {name}  {host:<hosts$}  {title}  {how}", self.number(), hosts = self.host_width)]
    }

    fn numbered(&self, texts: impl IntoIterator<Item = String>) -> Vec<String> {
        texts.into_iter().map(|text| format!("{} {text}", self.number())).collect()
    }

    /// The line for the changes of a phase that are not shown yet.
    fn group(&mut self, phase: &str) -> Vec<String> {
        let Group { hosts, changed, .. } = self.groups.remove(phase).unwrap_or_default();
        let hosts = compress(hosts.iter().map(String::as_str));
        self.numbered((changed > 0).then(|| format!("{}  {hosts}  {changed} changed", self.name(phase))))
    }

    fn number(&self) -> String {
        let width = self.steps.to_string().len();
        format!("[{:>width$}/{}]", self.ended, self.steps)
    }

    /// How long a step has run, and what it last said that it waits for.
    fn wait_of(&self, step: &str, seconds: u64) -> String {
        let note = self.notes.get(step).map(|note| format!("; {note}")).unwrap_or_default();
        format!("running for {}{note}", duration_words(seconds))
    }

    /// Returns a line about a running step, aligned with the columns of the steps that have ended.
    fn aside(&self, step: &str, text: &str) -> String {
        let title = self.titles.get(step).map_or_else(|| what(step), String::as_str);
        if let Some(local) = Local::of(step) {
            return local.aside(title, text);
        }

        let indent = 2 * self.steps.to_string().len() + "[/]".len();
        let place: Vec<&str> = [self.name(phase(step))].into_iter().chain(step.split('/').nth(1)).collect();
        format!("{:indent$} {}  {title}: {}", "", place.join("  "), one_line(text))
    }

    fn table(&self, ok: bool, seconds: f64) -> Vec<String> {
        let width = self.phases.keys().map(|(_, name)| name.len()).chain(["phase".len()]).max().unwrap_or(0);
        let mut lines = Vec::new();
        if !self.phases.is_empty() {
            lines.push(format!("{:<width$}  {:>5}  {:>8}", "phase", "steps", "seconds"));
            for ((_, name), PhaseTotal { steps, seconds }) in &self.phases {
                lines.push(format!("{name:<width$}  {steps:>5}  {seconds:>8.1}"));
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
    // A host is prepared for its join before the first control plane starts.
    const OF_KUBEADM: [PhaseId; 3] = [PhaseId::Init, PhaseId::JoinControlPlane, PhaseId::JoinWorker];

    let title = match event {
        Event::PhaseStarted { phase, .. } if !OF_KUBEADM.contains(phase) => spec(*phase).title,
        Event::StepStarted { step, .. } if what(step) == "kubeadm" => {
            spec(OF_KUBEADM.into_iter().find(|id| id.as_str() == phase(step))?).title
        }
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

    /// The lines for the start and the end of a step.
    fn run(lines: &mut Lines, step: &str, title: &str, outcome: Outcome, seconds: f64) -> Vec<String> {
        let host = step.split('/').nth(1).unwrap_or_default().to_owned();
        let started = Event::StepStarted { step: step.into(), host: host.clone(), title: title.into() };
        let ended = Event::StepEnded { step: step.into(), host, outcome, seconds };
        [lines.take(&started), lines.take(&ended)].concat()
    }

    fn of_plan(steps: usize) -> Lines {
        let mut lines = Lines::new(false);
        lines.take(&Event::Started { operation: "1".into(), command: "apply".into(), steps });
        lines
    }

    #[test]
    fn work_outside_a_plan_is_a_sentence_without_number_or_host() {
        for (step, title, seconds, line) in [
            ("lock/-/kubeadm-amd64", "kubeadm 1.36.2", 0.0, "locked kubeadm 1.36.2 for amd64"),
            ("lock/-/deb-packages-arm64", "deb packages for arm64", 2.0, "locked deb packages for arm64 in 2.0s"),
            ("build/-/manifest-shop", "manifest shop", 0.1, "added manifest shop"),
            ("write/-/bundle", "write bundle.tar", 0.1, "wrote bundle.tar"),
            ("push/-/k8s/pause:3.10", "k8s/pause 3.10", 0.1, "pushed k8s/pause 3.10"),
            ("lab/cp1/start the node", "start the node", 3.0, "cp1: start the node: done in 3.0s"),
        ] {
            assert_eq!(run(&mut Lines::new(false), step, title, Outcome::Changed, seconds), [line]);
        }

        let failed = Outcome::Failed { error: "no such tag".into() };
        assert_eq!(
            run(&mut Lines::new(false), "lock/-/web:1", "web:1", failed, 0.0),
            ["lock web:1: FAILED: no such tag"]
        );
    }

    #[test]
    fn single_blobs_have_a_line_only_with_verbose() {
        for step in ["push/-/0123456789ab", "push/-/pause:sha256:0123", "distribute/w1/0123", "addons/cp1/blob-shop"] {
            let count = |verbose| run(&mut Lines::new(verbose), step, "title", Outcome::Changed, 0.1).len();
            assert_eq!([count(false), count(true)], [0, 1], "{step}");
        }
    }

    #[test]
    fn host_has_its_line_when_it_starts_its_next_phase() {
        let mut lines = of_plan(3);
        run(&mut lines, "distribute/w1/a", "send a", Outcome::Changed, 1.0);

        let slow = run(&mut lines, "distribute/w1/b", "send b", Outcome::Changed, 700.0);
        assert_eq!(slow, ["[2/3] distribute  2 blobs so far on w1"]);

        let next = run(&mut lines, "runtime/w1/runc", "install runc", Outcome::Unchanged, 0.1);
        assert_eq!(next, ["[2/3] distribute  w1 has its part of the bundle (2 blobs)"]);
        assert_eq!(lines.take(&Event::PhaseEnded { phase: PhaseId::Distribute, seconds: 701.0 }), [""; 0]);
    }

    #[test]
    fn fleet_has_one_line_without_the_host_that_lacks_an_image() {
        let mut lines = of_plan(11);
        for number in 0..10 {
            assert_eq!(run(&mut lines, &format!("images/w{number}/a"), "import a", Outcome::Changed, 1.0), [""; 0]);
        }
        run(&mut lines, "images/w9/b", "import b", Outcome::Skipped { why: "interrupted".into() }, 0.0);

        let ended = lines.take(&Event::PhaseEnded { phase: PhaseId::Images, seconds: 2.0 });
        assert_eq!(ended, ["[10/11] images  w[0-8] have their images (9 imported)"]);
    }

    #[test]
    fn table_sums_a_phase_of_several_plans() {
        let mut lines = Lines::new(false);
        for (steps, seconds) in [(2, 1.5), (3, 2.0)] {
            lines.take(&Event::Started { operation: "1".into(), command: "etcd recover".into(), steps });
            lines.take(&Event::PhaseStarted { phase: PhaseId::Cni, steps });
            lines.take(&Event::PhaseEnded { phase: PhaseId::Cni, seconds });
        }

        let table = lines.take(&Event::Ended { ok: true, error: None, seconds: 4.0 });
        assert_eq!(table, ["phase  steps   seconds", "cni        5       3.5", "done in 4.0s: 0 changed, 0 unchanged"]);
    }
}
