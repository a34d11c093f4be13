//! A number of pods, or a percentage of them. Pure.

use serde::Deserialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amount {
    Count(u64),
    Percent(u64),
}

impl Amount {
    #[must_use]
    pub fn rounded_up(self, total: u64) -> u64 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => percent.saturating_mul(total).div_ceil(100),
        }
    }

    #[must_use]
    pub fn rounded_down(self, total: u64) -> u64 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => percent.saturating_mul(total) / 100,
        }
    }
}

/// An amount as the API writes it.
#[derive(Deserialize)]
#[serde(untagged)]
pub enum WrittenAmount {
    Count(u64),
    Text(String),
}

impl WrittenAmount {
    /// `None` for a text that is no percentage.
    #[must_use]
    pub fn amount(&self) -> Option<Amount> {
        match self {
            Self::Count(count) => Some(Amount::Count(*count)),
            Self::Text(text) => text.strip_suffix('%')?.parse().ok().map(Amount::Percent),
        }
    }
}
