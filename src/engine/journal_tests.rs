#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::os::unix::fs::PermissionsExt as _;
use std::sync::LazyLock;

use proptest::prelude::*;

use super::*;
use crate::core::{Outcome, PhaseId};

fn check(bytes: &[u8]) -> Result<Verified> {
    read(bytes)
}

fn events() -> Vec<Event> {
    let step = || "prepare/a/swap".to_owned();
    vec![
        Event::Started { operation: "op".into(), command: "apply".into(), steps: 1 },
        Event::PhaseStarted { phase: PhaseId::Prepare, steps: 1 },
        Event::StepStarted { step: step(), host: "a".into(), title: "turn swap off".into() },
        Event::Progress { step: step(), done: 1, total: 2 },
        Event::Command { host: "a".into(), line: "swapoff -a".into(), ended: "exit 0".into(), seconds: None },
        Event::StepEnded { step: step(), host: "a".into(), outcome: Outcome::Changed, seconds: 0.5 },
        Event::PhaseEnded { phase: PhaseId::Prepare, seconds: 0.5 },
        Event::Ended { ok: true, error: None, seconds: 0.6 },
    ]
}

fn written() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let journal = Journal::create_in(dir.path(), "prod", "op", "apply", None).unwrap();
    for event in events() {
        journal.event(&event);
    }
    journal.finish().unwrap();
    let path = journal.path().to_owned();
    (dir, path)
}

#[test]
fn written_journal_is_valid_and_has_all_events_except_progress() {
    let (_dir, path) = written();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(path.ends_with("journal/prod/op.jsonl"));
    let read = verify(&path).unwrap();
    assert_eq!((read.header.command.as_str(), read.ended, read.torn), ("apply", true, false));
    let kept: Vec<Event> = events().into_iter().filter(|e| !matches!(e, Event::Progress { .. })).collect();
    assert_eq!(read.entries.into_iter().map(|e| e.event).collect::<Vec<_>>(), kept);
}

#[test]
fn second_journal_of_the_same_operation_is_refused() {
    let (dir, _) = written();
    assert!(Journal::create_in(dir.path(), "prod", "op", "apply", None).is_err());
    assert!(Journal::create_in(dir.path(), "../prod", "op", "apply", None).is_err());
}

#[test]
fn journals_are_listed_by_age() {
    let (dir, first) = written();
    assert!(list_in(dir.path(), "other").unwrap().is_empty());
    let second = Journal::create_in(dir.path(), "prod", "oq", "apply", None).unwrap();
    assert_eq!(list_in(dir.path(), "prod").unwrap(), [first.as_path(), second.path()]);
}

#[test]
fn truncated_last_line_is_a_crash_and_a_missing_header_is_an_error() {
    let (_dir, path) = written();
    let bytes = std::fs::read(&path).unwrap();
    let cut = check(&bytes[..bytes.len() - 5]).unwrap();
    assert_eq!((cut.ended, cut.torn), (false, true));
    assert!(check(b"").is_err());
    assert!(check(b"{}\n").is_err());
}

#[test]
fn event_of_a_newer_version_is_read_as_unknown() {
    let (_dir, path) = written();
    let mut bytes = std::fs::read(&path).unwrap();
    let head = check(&bytes).unwrap().head;
    let line =
        format!("{{\"at\":\"2026-01-01T00:00:00Z\",\"prev\":\"{head}\",\"event\":\"rebooted\",\"host\":\"a\"}}\n");
    bytes.extend_from_slice(line.as_bytes());
    assert_eq!(check(&bytes).unwrap().entries.last().map(|e| &e.event), Some(&Event::Unknown));
}

#[test]
fn removed_reordered_or_duplicated_journal_lines_are_detected() {
    let (_dir, path) = written();
    let text = std::fs::read_to_string(&path).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    let join = |lines: &[&str]| lines.iter().map(|l| format!("{l}\n")).collect::<String>();
    for n in 0..lines.len() - 1 {
        let mut without = lines.clone();
        without.remove(n);
        assert!(check(join(&without).as_bytes()).is_err(), "line {n} taken away");
        let mut moved = lines.clone();
        moved.swap(n, n + 1);
        assert!(check(join(&moved).as_bytes()).is_err(), "line {n} moved");
        let mut twice = lines.clone();
        twice.insert(n, lines[n]);
        assert!(check(join(&twice).as_bytes()).is_err(), "line {n} twice");
    }
}

/// A complete journal. It is written only once, because each journal waits for the disk.
static WHOLE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let (_dir, path) = written();
    std::fs::read(path).unwrap()
});

proptest! {
    /// A changed byte breaks the chain. Only in the last line it changes the head instead.
    #[test]
    fn changed_byte_in_a_journal_is_detected(at in any::<prop::sample::Index>(), to in any::<u8>()) {
        let good = &*WHOLE;
        let mut bad = good.clone();
        let at = at.index(bad.len());
        prop_assume!(bad[at] != to);
        bad[at] = to;
        let head = check(good).unwrap().head;
        prop_assert!(check(&bad).map_or(true, |v| v.head != head));
    }
}

#[test]
fn full_disk_stops_the_operation_before_the_next_step() {
    let dir = tempfile::tempdir().unwrap();
    let journal = Journal::create_in(dir.path(), "prod", "op", "apply", None).unwrap();
    let cancel = Cancel::new();
    journal.stops(cancel.clone());
    journal.event(&events()[0]);
    assert!(!cancel.is_requested());
    journal.state.lock().unwrap().file = OpenOptions::new().write(true).open("/dev/full").unwrap();
    journal.event(&events()[2]);
    assert!(cancel.is_requested());
    let error = journal.finish().unwrap_err().report();
    assert!(error.contains("no further step was started") && error.contains("No space left"), "{error}");
}
