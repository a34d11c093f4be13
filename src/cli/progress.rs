//! The progress report of commands without a journal.

use std::io::IsTerminal as _;
use std::sync::Arc;

use super::args::Global;
use crate::core::Sink;
use crate::report::reporter;

pub(super) fn sink(global: &Global) -> Arc<dyn Sink> {
    reporter(global.format, global.verbose, std::io::stderr().is_terminal())
}
