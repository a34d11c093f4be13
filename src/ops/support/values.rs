//! Finds where the value after a key ends in free text. Pure.

use std::ops::Range;

use crate::core::secret::REDACTED;

pub(super) fn is_path(value: &str) -> bool {
    ["/etc/", "/var/", "/run/"].iter().any(|start| value.starts_with(start))
}

/// The value after the end of a key, in `key=value`, `key: value`, `"key": "value"`, `--key value`, `-key value` and
/// `<key>value</key>`.
pub(super) fn value_of(text: &str, key: Range<usize>) -> Option<Range<usize>> {
    const QUOTES: [char; 3] = ['"', '\'', '\\'];
    let head = text.get(..key.start)?;
    let name = head.bytes().rev().take(128).take_while(|b| b.is_ascii_alphanumeric() || b"_.-".contains(b)).count();
    let (before, name) = text.split_at_checked(head.len() - name)?;
    let after = text.get(key.end..)?;
    if let Some(inner) = after.strip_prefix('>').filter(|_| before.ends_with('<')) {
        let (start, length) = (key.end + 1, inner.find(['<', '\n']).unwrap_or(inner.len()));
        return (length > 0).then_some(start..start + length);
    }
    let gap = after.trim_start_matches(QUOTES).trim_start_matches([' ', '\t']);
    let rest = match gap.strip_prefix(['=', ':']) {
        Some(rest) => rest,
        None if name.starts_with('-') && gap.starts_with(',') => gap.get(1..)?,
        None if name.starts_with('-') && gap.len() < after.len() => after.strip_prefix(QUOTES).unwrap_or(after),
        None => return None,
    };
    let rest = rest.trim_start_matches([' ', '\t', '[']);
    let start = text.len() - rest.len();
    let until = |ends: &[char]| rest.find(ends).unwrap_or(rest.len());
    let escapes = rest.bytes().take_while(|b| *b == b'\\').count();
    let indented = before.trim_end_matches([' ', '\t', '-']);
    let range = match rest.as_bytes().get(escapes) {
        Some(quote @ (b'"' | b'\'')) => {
            let inner = start + escapes + 1;
            inner..inner + quoted(text.get(inner..)?, *quote, escapes)
        }
        Some(b'{') => return None,
        Some(b'|' | b'>') if rest.get(1..)?.trim_start_matches(['-', '+']).starts_with('\n') => {
            let indent = " ".repeat(before.len() - indented.len() + 1);
            let lines = rest.split('\n').skip(1).take_while(|line| line.is_empty() || line.starts_with(&indent));
            start..text.len().min(start + until(&['\n']) + lines.map(|line| line.len() + 1).sum::<usize>())
        }
        _ if indented.is_empty() || indented.ends_with('\n') => start..start + until(&['\n']),
        // As in `Environment="PASSWORD=two words"`.
        _ if before.ends_with('"') && !after.starts_with(QUOTES) => start..start + quoted(rest, b'"', 0),
        _ => start..start + rest.get(..until(&[' ', '\t', '\n']))?.trim_end_matches(['"', ',']).len(),
    };
    let value = text.get(range.clone())?;
    let is_plain = ["", "true", "false", "null", REDACTED].contains(&value.trim_end_matches([',', '}', ']', '\r']));
    (!is_plain && !is_path(value) && !value.starts_with("--")).then_some(range)
}

/// The length of a string up to its closing quote, which has as many backslashes as the opening one, or up to the end of the line.
pub(super) fn quoted(text: &str, quote: u8, escapes: usize) -> usize {
    let mut backslashes = 0;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'\n' => return at,
            _ if byte == quote && backslashes % (2 * escapes + 2) == escapes => return at - escapes,
            b'\\' => backslashes += 1,
            _ => backslashes = 0,
        }
    }
    text.len()
}
