//! One file of a support bundle, and the bytes that files may have.

use serde::Serialize;

use crate::core::escape::visible;

/// How much of an item the archive has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    Complete,
    /// A limit of size was reached.
    Cut,
    /// The command failed or timed out after it had printed something.
    Partial,
    /// The archive has no such file.
    Missing,
}

/// What an item contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Text whose start is kept.
    Text,
    /// Text whose end is kept.
    Log,
    /// One Kubernetes object in YAML or JSON.
    Manifest,
    /// A Kubernetes object in JSON on each line.
    Objects,
}

/// A file before or after the removal of secrets. It has no `Debug`, because its text may have some.
pub struct Item {
    pub(super) path: String,
    /// The command that printed it, or a description.
    pub(super) source: String,
    pub(super) form: Form,
    pub(super) text: String,
    pub(super) state: State,
    /// Why it is not complete.
    pub(super) reason: String,
    /// The number of places at which a secret was removed.
    pub(super) removed: usize,
}

impl Item {
    pub(super) fn missing(path: &str, source: &str, reason: impl Into<String>) -> Self {
        Self { state: State::Missing, reason: reason.into(), ..Self::new(path, source, Form::Text, "", 0) }
    }

    /// An item with at most `most` bytes of `text`. Only whole lines are kept, because a part of a secret is not recognised.
    pub(super) fn new(path: &str, source: &str, form: Form, text: &str, most: usize) -> Self {
        let text = visible(text);
        let is_break = |byte: &u8| *byte == b'\n';
        let (kept, state, reason) = match text.len().checked_sub(most + 1) {
            None => (Some(&*text), State::Complete, String::new()),
            Some(over) if form == Form::Log => {
                let start = text.as_bytes()[over..].iter().position(is_break).map(|at| over + at + 1);
                (start.and_then(|at| text.get(at..)), State::Cut, format!("only the last lines fit in {most} bytes"))
            }
            Some(_) => {
                let end = text.as_bytes()[..most].iter().rposition(is_break);
                (end.and_then(|at| text.get(..=at)), State::Cut, format!("only the first lines fit in {most} bytes"))
            }
        };
        let text = kept.unwrap_or_default().to_owned();
        Self { path: path.into(), source: source.into(), form, text, state, reason, removed: 0 }
    }

    /// Marks an item whose command did not end as it should. Its last line may be incomplete.
    pub(super) fn failed(mut self, reason: &str) -> Self {
        self.text.truncate(self.text.rfind('\n').map_or(0, |at| at + 1));
        self.reason = if self.reason.is_empty() { reason.into() } else { format!("{}; {reason}", self.reason) };
        self.state = if self.text.is_empty() { State::Missing } else { State::Partial };
        self
    }
}

/// The bytes of one part of the archive. Each host has its own, so that no host displaces another.
pub(super) struct Budget {
    pub(super) left: usize,
    pub(super) for_each: usize,
}

impl Budget {
    /// The size of the next item. It leaves space for those that follow.
    pub(super) fn next(&self) -> usize {
        self.for_each.min(self.left / 4)
    }

    pub(super) fn spend(&mut self, item: Item) -> Item {
        self.left = self.left.saturating_sub(item.text.len());
        item
    }
}
