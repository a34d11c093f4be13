//! Progress bars for a terminal: one for the whole operation, and one line for every running step.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::core::{Event, PhaseId, Sink};

use super::lines::{Lines, one_line};

const OVERALL: &str = "[{pos}/{len}] {bar:40} {elapsed} {msg}";
const STEP: &str = "  {spinner} {prefix}  {wide_msg} {elapsed}";
const STEP_WITH_BYTES: &str = "  {spinner} {prefix}  {wide_msg} {bytes}/{total_bytes} {bytes_per_sec}";
/// The interval at which a spinner moves.
const TICK: Duration = Duration::from_millis(200);

/// Draws on standard error. Permanent lines, the same as those of [`super::Plain`], are printed above the bars.
pub struct Bars {
    all: MultiProgress,
    state: Mutex<State>,
}

struct State {
    lines: Lines,
    overall: Option<ProgressBar>,
    running: HashMap<String, ProgressBar>,
    /// The titles of the running steps, by id.
    titles: HashMap<String, String>,
}

impl Bars {
    /// `None` when standard error cannot show bars, because then nothing at all would be shown.
    #[must_use]
    pub(super) fn new(lines: Lines) -> Option<Self> {
        let bars = Self::on(ProgressDrawTarget::stderr(), lines);
        (!bars.all.is_hidden()).then_some(bars)
    }

    fn on(target: ProgressDrawTarget, lines: Lines) -> Self {
        let state = State { lines, overall: None, running: HashMap::new(), titles: HashMap::new() };
        Self { all: MultiProgress::with_draw_target(target), state: Mutex::new(state) }
    }
}

/// Returns the style of a template; indicatif's own when the template is wrong, which a test prevents.
fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

impl Sink for Bars {
    fn event(&self, event: &Event) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.show(event, &self.all);
        for line in state.lines.take(event) {
            // A closed terminal must not stop the operation.
            let _ = self.all.println(line);
        }
    }

    fn name_phase(&self, phase: PhaseId, name: &'static str) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).lines.name_phase(phase, name);
    }
}

impl State {
    fn show(&mut self, event: &Event, all: &MultiProgress) {
        match event {
            Event::Started { steps, .. } => {
                let bar = ProgressBar::new(u64::try_from(*steps).unwrap_or(u64::MAX)).with_style(style(OVERALL));
                let bar = all.add(bar);
                bar.enable_steady_tick(TICK);
                if let Some(previous) = self.overall.replace(bar) {
                    previous.finish_and_clear();
                }
            }
            Event::PhaseStarted { phase, .. } => {
                if let Some(overall) = &self.overall {
                    overall.set_message(self.lines.name(phase.as_str()));
                }
            }
            Event::StepStarted { step, host, title } => {
                let bar = ProgressBar::new_spinner().with_style(style(STEP)).with_prefix(host.clone());
                let bar = all.add(bar.with_message(one_line(title)));
                bar.enable_steady_tick(TICK);
                self.running.insert(step.clone(), bar);
                self.titles.insert(step.clone(), title.clone());
            }
            Event::Progress { step, done, total } => {
                if let Some(bar) = self.running.get(step) {
                    if bar.length() != Some(*total) {
                        bar.set_length(*total);
                        bar.set_style(style(STEP_WITH_BYTES));
                    }
                    bar.set_position(*done);
                }
            }
            Event::Note { step, text } => {
                if let Some((bar, title)) = self.running.get(step).zip(self.titles.get(step)) {
                    bar.set_message(format!("{}: {}", one_line(title), one_line(text)));
                }
            }
            Event::StepEnded { step, .. } => {
                self.titles.remove(step);
                if let Some(bar) = self.running.remove(step) {
                    bar.finish_and_clear();
                    all.remove(&bar);
                }
                if let Some(overall) = &self.overall {
                    overall.inc(1);
                }
            }
            Event::Ended { .. } => {
                for bar in self.running.drain().map(|(_, bar)| bar).chain(self.overall.take()) {
                    bar.finish_and_clear();
                }
            }
            Event::TimeLeft { left, .. } => {
                if let Some(overall) = &self.overall {
                    overall.set_message(format!("{left} left"));
                }
            }
            Event::Stopping { .. } => {
                if let Some(overall) = &self.overall {
                    overall.set_message("stopping");
                }
            }
            Event::PhaseEnded { .. }
            | Event::Approved(_)
            | Event::Drift(_)
            | Event::Retry { .. }
            | Event::StillRunning { .. }
            | Event::Command { .. }
            | Event::FileWritten { .. }
            | Event::LoggedIn { .. }
            | Event::HostSkipped { .. }
            | Event::Unknown => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::Outcome;

    #[test]
    fn progress_bar_templates_are_valid() {
        for template in [OVERALL, STEP, STEP_WITH_BYTES] {
            assert!(ProgressStyle::with_template(template).is_ok(), "{template}");
        }
    }

    #[test]
    fn control_characters_in_a_step_title_are_removed_from_its_progress_bar() {
        let bars = Bars::on(ProgressDrawTarget::hidden(), Lines::new(false));
        let step = || "prepare/a/swap".to_owned();
        bars.event(&Event::StepStarted { step: step(), host: "a".into(), title: "turn swap\n\u{1b}off".into() });
        bars.event(&Event::Note { step: step(), text: "still on".into() });
        let state = bars.state.lock().unwrap_or_else(PoisonError::into_inner);
        assert_eq!(state.running["prepare/a/swap"].message(), "turn swap off: still on");
    }

    #[test]
    fn every_progress_bar_is_closed_when_the_operation_ends() {
        let bars = Bars::on(ProgressDrawTarget::hidden(), Lines::new(false));
        let step = || "prepare/a/swap".to_owned();
        bars.event(&Event::Started { operation: "op".into(), command: "apply".into(), steps: 1 });
        bars.event(&Event::StepStarted { step: step(), host: "a".into(), title: "turn swap off".into() });
        bars.event(&Event::Note { step: step(), text: "still\non".into() });
        {
            let state = bars.state.lock().unwrap_or_else(PoisonError::into_inner);
            assert_eq!(state.running["prepare/a/swap"].message(), "turn swap off: still on");
        }
        bars.event(&Event::Progress { step: step(), done: 1, total: 2 });
        {
            let state = bars.state.lock().unwrap_or_else(PoisonError::into_inner);
            assert_eq!(state.running["prepare/a/swap"].length(), Some(2));
        }
        bars.event(&Event::StepEnded { step: step(), host: "a".into(), outcome: Outcome::Changed, seconds: 0.1 });
        bars.event(&Event::Ended { ok: true, error: None, seconds: 0.1 });
        let state = bars.state.lock().unwrap_or_else(PoisonError::into_inner);
        assert!(state.running.is_empty() && state.titles.is_empty() && state.overall.is_none());
    }
}
