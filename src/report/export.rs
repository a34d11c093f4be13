//! A journal in the formats of log servers. Pure.

use crate::core::{Event, Outcome};
use crate::engine::{Entry, Header, Verified};

use super::journal::describe;

/// The format of the lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum ExportFormat {
    /// The lines of the journal: JSON
    #[default]
    Json,
    /// Syslog, RFC 5424
    Syslog,
    /// Common Event Format, in syslog messages
    Cef,
}

/// The facility "log audit" of syslog.
const FACILITY: u8 = 13;
/// The id of structured data needs a number of a private enterprise. This one is reserved for documentation.
const ENTERPRISE: &str = "provision@32473";

/// What a message says about an event, besides its text.
struct Facts {
    /// The name of the event.
    name: &'static str,
    /// As in syslog: 3 is an error, 5 a notice, 6 information.
    severity: u8,
    host: Option<String>,
    step: Option<String>,
}

fn facts(event: &Event) -> Facts {
    let of = |name, severity, host: Option<&String>, step: Option<&String>| Facts {
        name,
        severity,
        host: host.cloned(),
        step: step.cloned(),
    };
    match event {
        Event::Started { .. } => of("started", 5, None, None),
        Event::Approved(_) => of("approved", 5, None, None),
        Event::Drift(drift) => of("drift", 5, Some(&drift.host), None),
        Event::PhaseStarted { .. } => of("phase-started", 6, None, None),
        Event::PhaseEnded { .. } => of("phase-ended", 6, None, None),
        Event::StepStarted { step, host, .. } => of("step-started", 6, Some(host), Some(step)),
        Event::Progress { step, .. } => of("progress", 6, None, Some(step)),
        Event::Note { step, .. } => of("note", 6, None, Some(step)),
        Event::Retry { step, .. } => of("retry", 4, None, Some(step)),
        Event::StepEnded { step, host, outcome, .. } => {
            let severity = match outcome {
                Outcome::Failed { .. } => 3,
                Outcome::Changed => 5,
                Outcome::Unchanged | Outcome::Skipped { .. } => 6,
            };
            of("step-ended", severity, Some(host), Some(step))
        }
        Event::Command { host, .. } => of("command", 6, Some(host), None),
        Event::FileWritten { host, .. } => of("file-written", 6, Some(host), None),
        Event::LoggedIn { host, .. } => of("logged-in", 5, Some(host), None),
        Event::HostSkipped { host, .. } => of("host-skipped", 4, Some(host), None),
        Event::TimeLeft { .. } => of("time-left", 7, None, None),
        Event::StillRunning { step, .. } => of("still-running", 7, None, Some(step)),
        Event::Stopping { .. } => of("stopping", 4, None, None),
        Event::Ended { ok, .. } => of("ended", if *ok { 5 } else { 3 }, None, None),
        Event::Unknown => of("unknown", 6, None, None),
    }
}

/// The messages of a journal for a log server, one for each event.
#[must_use]
pub fn messages(journal: &Verified, format: ExportFormat) -> Vec<String> {
    let header = &journal.header;
    let message = |entry: &Entry| match format {
        ExportFormat::Json => serde_json::to_string(entry).unwrap_or_default(),
        ExportFormat::Syslog => syslog(header, entry, &describe(&entry.event)),
        ExportFormat::Cef => syslog(header, entry, &cef(header, entry)),
    };
    journal.entries.iter().map(message).collect()
}

fn syslog(header: &Header, entry: &Entry, text: &str) -> String {
    let Facts { name, severity, host, step } = facts(&entry.event);
    let quoted = |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace(']', "\\]");
    let mut data = format!(
        "[{ENTERPRISE} cluster=\"{}\" operation=\"{}\" command=\"{}\" user=\"{}\"",
        quoted(&header.cluster),
        quoted(&header.operation),
        quoted(&header.command),
        quoted(&header.user)
    );
    for (key, value) in [("host", host), ("step", step)] {
        data += &value.map(|value| format!(" {key}=\"{}\"", quoted(&value))).unwrap_or_default();
    }
    let line = format!(
        "<{}>1 {} {} provision - {name} {data}] {text}",
        u16::from(FACILITY) * 8 + u16::from(severity),
        entry.at,
        word(&header.host)
    );
    // A message has one line.
    line.replace(['\n', '\r'], " ")
}

/// A field of the header of syslog: printable characters without blanks.
fn word(text: &str) -> String {
    let plain: String = text.chars().filter(char::is_ascii_graphic).take(255).collect();
    if plain.is_empty() { "-".into() } else { plain }
}

fn cef(header: &Header, entry: &Entry) -> String {
    let Facts { name, severity, host, step } = facts(&entry.event);
    // CEF counts the other way round, from 0 to 10.
    let severity = match severity {
        ..=3 => 8,
        4 => 6,
        5 => 3,
        _ => 1,
    };
    let value = |text: &str| text.replace('\\', "\\\\").replace('=', "\\=").replace(['\n', '\r'], " ");
    let version = header.tool.replace('\\', "\\\\").replace('|', "\\|");
    let mut out = format!(
        "CEF:0|provision|provision|{version}|{name}|{name}|{severity}|start={} suser={} shost={} cs1Label=cluster cs1={} cs2Label=operation cs2={}",
        value(&entry.at),
        value(&header.user),
        value(&header.host),
        value(&header.cluster),
        value(&header.operation)
    );
    for (key, field) in [("dhost", host), ("cs3Label=step cs3", step)] {
        out += &field.map(|field| format!(" {key}={}", value(&field))).unwrap_or_default();
    }
    out + &format!(" msg={}", value(&describe(&entry.event)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::Digest;

    fn journal(event: Event) -> Verified {
        let header = Header {
            journal_format: 1,
            tool: "0.1|0".into(),
            operation: "op-1".into(),
            cluster: "prod".into(),
            user: "ann \"]".into(),
            host: "jump 1".into(),
            started: "2027-01-31T00:00:00.000Z".into(),
            command: "apply".into(),
            key: None,
        };
        let entry = Entry { at: "2027-01-31T00:00:01.000Z".into(), prev: Digest::of(b""), event };
        Verified { header, entries: vec![entry], head: Digest::of(b""), ended: false, torn: false, signer: None }
    }

    #[test]
    fn syslog_message_has_the_format_of_rfc_5424_and_escaped_values() {
        let outcome = Outcome::Failed { error: "a\nb".into() };
        let ended = Event::StepEnded { step: "init/cp1/kubeadm".into(), host: "cp1".into(), outcome, seconds: 1.0 };
        assert_eq!(
            messages(&journal(ended.clone()), ExportFormat::Syslog),
            [
                "<107>1 2027-01-31T00:00:01.000Z jump1 provision - step-ended [provision@32473 cluster=\"prod\" operation=\"op-1\" command=\"apply\" user=\"ann \\\"\\]\" host=\"cp1\" step=\"init/cp1/kubeadm\"] init/cp1/kubeadm: failed after 1.0s: \"a\\nb\""
            ]
        );
        let cef = messages(&journal(ended), ExportFormat::Cef).concat();
        assert!(cef.contains("CEF:0|provision|provision|0.1\\|0|step-ended|step-ended|8|start=2027"), "{cef}");
        assert!(cef.contains(" dhost=cp1 cs3Label=step cs3=init/cp1/kubeadm msg="), "{cef}");
    }

    #[test]
    fn value_with_line_break_and_equals_sign_adds_no_cef_field() {
        let line = Event::Command {
            host: "w1".into(),
            line: "x\noutcome=success".into(),
            ended: "exit 0".into(),
            seconds: None,
        };
        let cef = messages(&journal(line), ExportFormat::Cef).concat();
        assert!(!cef.contains('\n') && cef.contains("outcome\\=success"), "{cef}");
    }
}
