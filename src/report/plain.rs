//! Lines of text without colour, for logs and for terminals that cannot show bars.

use std::io::Write;
use std::sync::{Mutex, PoisonError};

use crate::core::{Event, PhaseId, Sink};

use super::lines::Lines;

/// Writes a line for every notable event.
pub struct Plain {
    state: Mutex<(Lines, Box<dyn Write + Send>)>,
}

impl Plain {
    /// Writes to `out`. `verbose`: write a line for every step.
    #[must_use]
    pub fn new(out: Box<dyn Write + Send>, verbose: bool) -> Self {
        Self { state: Mutex::new((Lines::alone(verbose), out)) }
    }

    /// Writes a line for each phase to `out`.
    #[must_use]
    pub fn by_phase(out: Box<dyn Write + Send>) -> Self {
        Self { state: Mutex::new((Lines::by_phase(), out)) }
    }
}

impl Sink for Plain {
    fn event(&self, event: &Event) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let (lines, out) = &mut *state;
        let text = lines.take(event).join("\n");
        // A closed reader must not stop the operation.
        if !text.is_empty() {
            let _ = writeln!(out, "{text}").and_then(|()| out.flush());
        }
    }

    fn name_phase(&self, phase: PhaseId, name: &'static str) {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).0.name_phase(phase, name);
    }
}
