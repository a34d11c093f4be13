//! Standard output and standard error. With `--format json`, both have only JSON: text becomes a part of the result on
//! the first, and an event on the second.

use std::io::Write as _;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

use super::Format;
use crate::core::error::Error;
use crate::core::escape::visible;

/// One of the two streams.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    Output,
    Error,
}

/// The result of a command that has no document of its own.
#[derive(Default)]
struct Outcome {
    fields: Map<String, Value>,
    text: String,
    has_document: bool,
}

/// `None` with `--format text`.
static OUTCOME: Mutex<Option<Outcome>> = Mutex::new(None);

/// Why a write to standard output has failed.
static FAILURE: OnceLock<String> = OnceLock::new();

fn outcome() -> MutexGuard<'static, Option<Outcome>> {
    OUTCOME.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Selects the format of this process.
pub fn begin(format: Format) {
    *outcome() = (format == Format::Json).then(Outcome::default);
}

/// Prints text, or a document of JSON. Control characters are escaped.
pub fn print(stream: Stream, text: std::fmt::Arguments<'_>) {
    let text = text.to_string();
    let text = visible(&text);
    let is_document = || text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(&text).is_ok();

    match (outcome().as_mut(), stream) {
        (None, _) => write(stream, &text),
        (Some(_), Stream::Error) => write_message(&text),
        (Some(outcome), Stream::Output) if is_document() => {
            outcome.has_document = true;
            write(stream, &text);
        }
        (Some(outcome), Stream::Output) => outcome.text += &text,
    }
}

/// Prints the problems of the operator's own file, which may have colours.
pub fn print_diagnostics(text: &str) {
    if outcome().is_some() { write_event("warning", text) } else { write(Stream::Error, text) }
}

/// Prints text in every format: a file in its own format, or what a person must read before an answer.
pub fn print_verbatim(stream: Stream, text: &str) {
    if stream == Stream::Output {
        has_document();
    }
    write(stream, &visible(text));
}

/// Prints a document of JSON, or text with `--format text`, without a change.
pub fn print_document(text: &str) {
    has_document();
    write(Stream::Output, text);
}

fn has_document() {
    if let Some(outcome) = outcome().as_mut() {
        outcome.has_document = true;
    }
}

/// Adds a field to the result in JSON.
pub fn field(name: &str, value: impl Into<Value>) {
    if let Some(outcome) = outcome().as_mut() {
        outcome.fields.insert(name.to_owned(), value.into());
    }
}

/// Adds the path of a file to the result in JSON.
pub fn path_field(name: &str, path: &std::path::Path) {
    field(name, path.to_string_lossy());
}

/// Prints the error, and the result unless the command has printed one.
pub fn end(error: Option<&Error>) {
    let next = Outcome { has_document: true, ..Outcome::default() };
    let Some(Outcome { mut fields, text, has_document }) = outcome().as_mut().map(|own| std::mem::replace(own, next))
    else {
        return write(Stream::Error, &error.map(Error::report).unwrap_or_default());
    };

    if let Some(error) = error {
        let mut described = json!({
            "exit_code": error.kind().exit_code(), "message": error.in_short(), "host": error.host(),
            "hints": error.nearest_hints(), "text": error.report(),
        });
        fields.insert("error".into(), described.clone());
        described["event"] = "error".into();
        write_json(Stream::Error, &described);
    }

    if has_document {
        return write_message(&text);
    }
    fields.insert("messages".into(), text.lines().collect());
    write_json(Stream::Output, &fields.into());
}

fn write_message(text: &str) {
    let is_warning = text.get(..8).is_some_and(|start| start.eq_ignore_ascii_case("warning:"));
    write_event(if is_warning { "warning" } else { "message" }, text);
}

fn write_event(event: &str, text: &str) {
    if !text.trim().is_empty() {
        write_json(Stream::Error, &json!({ "event": event, "text": text.trim_end() }));
    }
}

fn write_json(stream: Stream, value: &Value) {
    write(stream, &visible(&format!("{value}\n")));
}

/// A closed pipe is not an error. Nothing follows a failed write to standard output, which would have a gap then.
fn write(stream: Stream, text: &str) {
    if stream == Stream::Error {
        let _ = std::io::stderr().write_all(text.as_bytes());
    } else if FAILURE.get().is_none() {
        let mut out = std::io::stdout();
        record(out.write_all(text.as_bytes()).and_then(|()| out.flush()));
    }
}

/// Takes the result of a write to standard output.
pub fn record(written: std::io::Result<()>) {
    if let Err(error) = written
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        FAILURE.get_or_init(|| error.to_string());
    }
}

/// The error of a command whose standard output is incomplete.
pub fn failure() -> Option<Error> {
    let hint = "the output is incomplete, but the rest of the command has run; free some space, or name another place";
    FAILURE.get().map(|cause| Error::failed(format!("failed to write to stdout: {cause}")).hint(hint))
}
