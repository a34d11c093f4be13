//! The expected duration of some work, as a range.

use std::fmt;
use std::iter::Sum;
use std::ops::Add;

use serde::{Deserialize, Serialize};

/// A range of seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub least_s: u64,
    pub most_s: u64,
}

impl Add for Span {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { least_s: self.least_s.saturating_add(other.least_s), most_s: self.most_s.saturating_add(other.most_s) }
    }
}

impl Sum for Span {
    fn sum<I: Iterator<Item = Self>>(spans: I) -> Self {
        spans.fold(Self::default(), Add::add)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { least_s, most_s } = *self;
        match most_s {
            0..SHOWN_IN_MINUTES_S => write!(f, "{least_s} to {most_s} s"),
            _ if least_s < 60 => write!(f, "{least_s} s to {} min", most_s.div_ceil(60)),
            _ => write!(f, "{} to {} min", least_s / 60, most_s.div_ceil(60)),
        }
    }
}

const SHOWN_IN_MINUTES_S: u64 = 120;

/// Seconds as a user reads them, like `45 s` or `12 min`.
#[must_use]
pub fn duration_words(seconds: u64) -> String {
    if seconds < SHOWN_IN_MINUTES_S { format!("{seconds} s") } else { format!("{} min", seconds / 60) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_range_is_never_narrower_than_the_real_one() {
        let shown = |least_s, most_s| Span { least_s, most_s }.to_string();

        assert_eq!([shown(5, 119), shown(59, 121), shown(119, 7201)], ["5 to 119 s", "59 s to 3 min", "1 to 121 min"]);
    }
}
