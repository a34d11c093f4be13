//! The reasons that forbid an upgrade.

use std::fmt;

/// One reason that forbids an upgrade, and what the user can do about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The reason, in lower case and without a full stop.
    pub reason: String,
    /// What the user can do about it.
    pub way_out: String,
}

impl Refusal {
    pub(crate) fn new(reason: impl Into<String>, way_out: impl Into<String>) -> Self {
        Self { reason: reason.into(), way_out: way_out.into() }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.reason, self.way_out)
    }
}

/// Names for a sentence. After the first five, only the number of the others.
pub(crate) fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    listed_up_to(5, names)
}

/// The first `most` names for a sentence, and the number of the others.
pub(crate) fn listed_up_to(most: usize, names: impl IntoIterator<Item = impl Into<String>>) -> String {
    let mut first = lines_up_to(most, names);
    let others = first.split_off(first.len().min(most));
    [vec![first.join(", ")], others].concat().join(" ")
}

/// The first `most` lines, and a last one with the number of the others.
pub(crate) fn lines_up_to(most: usize, lines: impl IntoIterator<Item = impl Into<String>>) -> Vec<String> {
    let mut lines = lines.into_iter();
    let mut first: Vec<String> = lines.by_ref().take(most).map(Into::into).collect();
    first.extend(Some(lines.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_of_names_is_truncated_with_a_count() {
        assert_eq!(listed(["a", "b"]), "a, b");
        let names: Vec<String> = (0..9).map(|n| format!("n{n}")).collect();
        assert_eq!(listed(names.iter().map(String::as_str)), "n0, n1, n2, n3, n4 and 4 more");
    }
}
