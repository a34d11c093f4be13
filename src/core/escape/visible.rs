//! Text from nodes, registries and files that is shown to users: on a terminal, in a log, in a report.

use std::borrow::Cow;
use std::fmt::Write as _;

use super::is_hidden;

/// Returns `text` with every character that could control a terminal or reorder a line as `\uXXXX`, which JSON reads as
/// that character. Line feeds, tabs, and carriage returns before a line feed stay.
#[must_use]
pub(crate) fn visible(text: &str) -> Cow<'_, str> {
    // A page of the API has megabytes. Without an early exit, the compiler checks many bytes at once.
    let is_plain = text.as_bytes().iter().fold(true, |all, byte| all & matches!(byte, b' '..=b'~' | b'\n'));
    if is_plain {
        return Cow::Borrowed(text);
    }

    let ends_line = |at: usize| text.as_bytes().get(at + 1) == Some(&b'\n');
    let steers = |(at, c): (usize, char)| steers(c) && !(c == '\r' && ends_line(at));
    if !text.char_indices().any(steers) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    for (at, c) in text.char_indices() {
        if steers((at, c)) {
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    Cow::Owned(out)
}

/// Whether a hidden character has no place in a text of several lines.
fn steers(c: char) -> bool {
    is_hidden(c) && !matches!(c, '\n' | '\t')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn control_and_bidi_characters_are_escaped_and_other_text_is_unchanged() {
        assert_eq!(visible("a\tb\r\nc ä 漢 'x' \\u001b"), "a\tb\r\nc ä 漢 'x' \\u001b");
        assert_eq!(visible("\u{1b}[2J\u{7}"), "\\u001b[2J\\u0007");
        assert_eq!(visible("done\rError"), "done\\u000dError");
        assert_eq!(visible("\u{9b}31m\u{85}\u{7f}"), "\\u009b31m\\u0085\\u007f");
        assert_eq!(visible("\u{202e}txt.exe\u{2069}\u{200f}\u{2028}"), "\\u202etxt.exe\\u2069\\u200f\\u2028");
    }

    proptest! {
        #[test]
        fn escaped_text_has_no_terminal_control_characters(text in ".{0,40}") {
            let shown = visible(&text);
            prop_assert!(!shown.replace("\r\n", "\n").chars().any(steers));
            prop_assert_eq!(visible(&shown).into_owned(), shown.clone().into_owned());
        }

        #[test]
        fn escaped_json_parses_to_the_same_value(text in "[\u{80}-\u{9f}\u{200e}-\u{202e}a-z\"\\\\]{0,20}") {
            let json = serde_json::json!({ &text: text }).to_string();
            let read: Option<serde_json::Value> = serde_json::from_str(&visible(&json)).ok();
            prop_assert_eq!(read, Some(serde_json::json!({ &text: text })));
        }
    }
}
