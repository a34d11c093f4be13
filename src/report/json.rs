//! Events as JSON lines.

use std::io::Write;
use std::sync::{Mutex, PoisonError};

use crate::core::escape::visible;
use crate::core::{Event, Sink};

/// Writes every event as one line of JSON, except those that only the journal records.
pub struct Json {
    out: Mutex<Box<dyn Write + Send>>,
}

impl Json {
    /// Writes to `out`.
    #[must_use]
    pub fn new(out: Box<dyn Write + Send>) -> Self {
        Self { out: Mutex::new(out) }
    }
}

impl Sink for Json {
    fn event(&self, event: &Event) {
        if event.is_for_journal() {
            return;
        }
        // A closed reader must not stop the operation.
        if let Ok(line) = serde_json::to_string(event) {
            let mut out = self.out.lock().unwrap_or_else(PoisonError::into_inner);
            let _ = writeln!(out, "{}", visible(&line)).and_then(|()| out.flush());
        }
    }
}
