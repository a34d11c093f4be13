//! A limit for the sum of many inputs, each of which may be within a limit of its own.

use std::cell::Cell;

use super::{Exceeded, InputLimit};

/// The amount that has been used of a limit.
#[derive(Debug)]
pub struct Sum {
    limit: &'static InputLimit,
    used: Cell<u64>,
}

impl Sum {
    #[must_use]
    pub fn new(limit: &'static InputLimit) -> Self {
        Self { limit, used: Cell::new(0) }
    }

    /// Errors: the sum with this amount is beyond the limit. Every later call fails too.
    pub fn add(&self, amount: usize) -> Result<(), Exceeded> {
        self.used.set(self.used.get().saturating_add(amount as u64));
        self.check()
    }

    /// Errors: the sum is beyond the limit.
    pub fn check(&self) -> Result<(), Exceeded> {
        self.limit.check(self.used.get())
    }

    /// Calls `read` unless the sum is beyond the limit, and adds the length of its text.
    ///
    /// Errors: those of `read`; `FileTooLarge`, which wraps [`Exceeded`].
    pub fn text(&self, read: impl FnOnce() -> std::io::Result<String>) -> std::io::Result<String> {
        self.check()?;
        let text = read()?;
        self.add(text.len())?;
        Ok(text)
    }
}
