//! A recorded stream of events in every format of reports.

use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};

use provision::core::{Event, Outcome, PhaseId, Sink};
use provision::report::{Json, Plain};

#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);
impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }
    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
impl Buffer {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }
}

fn started(step: &str, host: &str, title: &str) -> Event {
    Event::StepStarted { step: step.into(), host: host.into(), title: title.into() }
}
fn ended(step: &str, host: &str, outcome: Outcome, seconds: f64) -> Event {
    Event::StepEnded { step: step.into(), host: host.into(), outcome, seconds }
}

/// Two hosts; one image fails on the second.
fn recorded() -> Vec<Event> {
    let blob = "distribute/worker-1/pause";
    vec![
        Event::Started { operation: "20260102T030405Z-1".into(), command: "apply".into(), steps: 10 },
        Event::PhaseStarted { phase: PhaseId::Prepare, steps: 2 },
        started("prepare/cp1/swap", "cp1", "turn swap off"),
        started("prepare/worker-1/swap", "worker-1", "turn swap off"),
        Event::Command { host: "cp1".into(), line: "swapoff -a".into(), ended: "exit 0".into(), seconds: None },
        ended("prepare/cp1/swap", "cp1", Outcome::Unchanged, 0.1),
        ended("prepare/worker-1/swap", "worker-1", Outcome::Changed, 0.25),
        Event::PhaseEnded { phase: PhaseId::Prepare, seconds: 0.3 },
        Event::PhaseStarted { phase: PhaseId::Distribute, steps: 1 },
        started(blob, "worker-1", "send registry.k8s.io/pause:3.10 (0123456789ab)"),
        Event::Progress { step: blob.into(), done: 1 << 20, total: 1 << 21 },
        Event::Retry { step: blob.into(), attempt: 2, error: "worker-1: connection\nlost".into() },
        Event::Note { step: blob.into(), text: "goes on at byte 1048576".into() },
        ended(blob, "worker-1", Outcome::Changed, 12.0),
        Event::PhaseEnded { phase: PhaseId::Distribute, seconds: 12.0 },
        Event::PhaseStarted { phase: PhaseId::Images, steps: 2 },
        started("images/cp1/pause", "cp1", "import registry.k8s.io/pause:3.10"),
        started("images/worker-1/pause", "worker-1", "import registry.k8s.io/pause:3.10"),
        ended("images/cp1/pause", "cp1", Outcome::Changed, 0.4),
        ended("images/worker-1/pause", "worker-1", Outcome::Failed { error: "worker-1: disk full".into() }, 0.5),
        ended(
            "init/cp1/kubeadm",
            "cp1",
            Outcome::Skipped { why: "it comes after images/worker-1/pause, which failed".into() },
            0.0,
        ),
        Event::PhaseEnded { phase: PhaseId::Images, seconds: 0.5 },
        Event::Stopping { running: 1 },
        Event::Ended { ok: false, error: Some("worker-1: failed to import".into()), seconds: 13.0 },
        Event::Unknown,
    ]
}

fn plain(verbose: bool) -> String {
    let buffer = Buffer::default();
    let sink = Plain::new(Box::new(buffer.clone()), verbose);
    recorded().iter().for_each(|event| sink.event(event));
    buffer.text()
}

#[test]
fn plain_report_omits_unchanged_steps() {
    insta::assert_snapshot!(plain(false));
}

#[test]
fn verbose_plain_report_shows_every_step() {
    insta::assert_snapshot!(plain(true));
}

#[test]
fn report_by_phase_has_one_line_for_each_phase_and_keeps_failures() {
    let buffer = Buffer::default();
    let sink = Plain::by_phase(Box::new(buffer.clone()));
    for host in ["cp1", "w1"] {
        let title = "start the nodes".into();
        sink.event(&Event::StepStarted { step: format!("lab/{host}/start"), host: host.into(), title });
    }
    recorded().iter().for_each(|event| sink.event(event));
    insta::assert_snapshot!(buffer.text());
}

#[test]
fn report_by_phase_names_a_join_when_kubeadm_starts() {
    let buffer = Buffer::default();
    let sink = Plain::by_phase(Box::new(buffer.clone()));
    for phase in [PhaseId::JoinWorker, PhaseId::Init] {
        sink.event(&Event::PhaseStarted { phase, steps: 2 });
    }
    for step in ["join-worker/w1/endpoint", "init/cp1/kubeadm", "join-worker/w1/kubeadm"] {
        sink.event(&Event::StepStarted { step: step.into(), host: "-".into(), title: String::new() });
    }

    assert_eq!(buffer.text(), "lab: start the first control plane\nlab: join the workers\n");
}

#[test]
fn json_report_has_one_event_per_line_and_reads_back() -> Result<(), serde_json::Error> {
    let one = Buffer::default();
    let json = Json::new(Box::new(one.clone()));
    recorded().iter().for_each(|event| json.event(event));
    let read: Vec<Event> = one.text().lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let shown: Vec<Event> = recorded().into_iter().filter(|e| !matches!(e, Event::Command { .. })).collect();
    assert_eq!(read, shown);
    insta::assert_snapshot!(one.text());
    Ok(())
}
