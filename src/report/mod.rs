//! Shows the progress of an operation on standard error. Reports use only events. Other code prints data on standard
//! output.

mod bars;
mod debug_log;
mod export;
mod journal;
mod json;
mod lines;
mod local;
mod page;
mod plain;
pub mod streams;
mod transfers;

use std::io::stderr;
use std::sync::Arc;

use self::bars::Bars;
use self::lines::Lines;
use crate::core::Sink;

pub use debug_log::start_debug_log;
pub use export::{ExportFormat, messages};
pub use journal::render as render_journal;
pub use json::Json;
pub use page::html as journal_page;
pub use plain::Plain;

/// The format of the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Format {
    /// For people.
    #[default]
    Text,
    /// For programs: JSON, one event a line.
    Json,
}

/// What a report for people has a line for. Failures always have one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// Each phase.
    Phases,
    /// Each step that changes something, with the blobs and the images of a host as one.
    Changes,
    /// Each step.
    Steps,
}

/// Returns the report for standard error: JSON lines, bars on a terminal, or plain lines.
#[must_use]
pub fn reporter(format: Format, detail: Detail, is_terminal: bool) -> Arc<dyn Sink> {
    if format == Format::Json {
        return Arc::new(Json::new(Box::new(stderr())));
    }
    let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    let (by_phase, verbose) = (detail == Detail::Phases, detail == Detail::Steps);
    let lines = if by_phase { Lines::by_phase() } else { Lines::new(verbose) };
    match (is_terminal && !dumb).then(|| Bars::new(lines)).flatten() {
        Some(bars) => Arc::new(bars),
        None if by_phase => Arc::new(Plain::by_phase(Box::new(stderr()))),
        None => Arc::new(Plain::new(Box::new(stderr()), verbose)),
    }
}
