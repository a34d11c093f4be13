//! Shows the progress of an operation on standard error. Reports use only events. Other code prints data on standard
//! output.

mod bars;
mod export;
mod journal;
mod json;
mod lines;
mod page;
mod plain;

use std::io::stderr;
use std::sync::Arc;

use crate::core::Sink;

pub use bars::Bars;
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

/// Returns the report for standard error: JSON lines, bars on a terminal, or plain lines. With `verbose` it shows every
/// step, not only those that change something or fail.
#[must_use]
pub fn reporter(format: Format, verbose: bool, is_terminal: bool) -> Arc<dyn Sink> {
    let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    match format {
        Format::Json => Arc::new(Json::new(Box::new(stderr()))),
        Format::Text => match (is_terminal && !dumb).then(|| Bars::new(verbose)).flatten() {
            Some(bars) => Arc::new(bars),
            None => Arc::new(Plain::new(Box::new(stderr()), verbose)),
        },
    }
}
