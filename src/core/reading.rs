//! The type of everything that a host or the API may fail to answer.

use super::error::{Error, Result};

/// A value, or the reason why it is unknown.
///
/// It has no `Default`, no iterator and no conversion to `Option`, because each of them turns "unknown" into "none". A
/// reader either refuses with [`Reading::require`], or matches both cases and says why it can do without the value.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Reading<T> {
    Known(T),
    /// What is unknown and why, as the message of an error.
    Unknown(String),
}

impl<T> Reading<T> {
    /// The reading of `what`, like `the nodes of the cluster`.
    pub fn of(what: &str, result: Result<T>) -> Self {
        result.map_or_else(|error| Self::unknown(what, &error.in_short()), Self::Known)
    }

    /// The reading of `what`, which is unknown for this reason.
    pub fn unknown(what: &str, why: &str) -> Self {
        Self::Unknown(format!("failed to read {what}: {why}"))
    }

    /// The value, for a command that must not continue without it.
    ///
    /// Errors (`Refused`): it is unknown.
    pub fn require(&self) -> Result<&T> {
        match self {
            Self::Known(value) => Ok(value),
            Self::Unknown(why) => Err(Error::refused(format!("{why}; nothing was changed"))
                .hint("repair the cause, which `provision status` shows, and run this command again")),
        }
    }

    #[must_use]
    pub fn is_known(&self) -> bool {
        matches!(self, Self::Known(_))
    }
}
