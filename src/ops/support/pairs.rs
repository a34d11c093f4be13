//! Finds the values of name and value pairs in text, whatever their names. Kubernetes logs the variables and headers of
//! pods of all namespaces in this way: as structs of Go, in JSON and in YAML. Pure.

use std::ops::Range;

use regex::Regex;

use super::values::{quoted, value_of};
use crate::core::error::{Context as _, Result};
use crate::core::secret::REDACTED;

const VALUE: &str = r#"(?i-u)\bvalue[\\"']*[:=]"#;
/// A `key` counts only on the line of its value, so that the taints of nodes in YAML stay.
const NAME_BEFORE: &str = r#"(?i-u:name)[\\"']*[:=][^{}\n]*\n?[^{}\n]*$|(?i-u:key)[\\"']*[:=][^{}\n]*$"#;
const NAME_AFTER: &str = r#"^[\\"']+, ?[\\"']*(?i-u:name|key)[\\"']*:"#;
/// What follows the value of a variable in a struct of Go, and what begins the next struct.
const GO_FIELD: &str = r"ValueFrom:|\{Name:";
/// The API server names a field before these words, as in `metadata.name: Invalid value: "A"`.
const OF_VALIDATION: [&str; 4] = ["Invalid ", "Unsupported ", "Duplicate ", "Required "];
/// The most bytes between a name and its value, with the prefix of a log.
const NAME_BYTES: usize = 512;

/// The rules.
pub(super) struct Pairs {
    value: Regex,
    name_before: Regex,
    name_after: Regex,
    go_field: Regex,
}

/// A pair in a text.
pub(super) struct Pair<'a> {
    /// The text from the name up to the value. Empty when the name follows the value.
    pub(super) name: &'a str,
    pub(super) value: Range<usize>,
}

impl Pairs {
    pub(super) fn new() -> Result<Self> {
        let rule = |text: &str| Regex::new(text).context(|| "failed to prepare the search for secrets".into());
        Ok(Self {
            value: rule(VALUE)?,
            name_before: rule(NAME_BEFORE)?,
            name_after: rule(NAME_AFTER)?,
            go_field: rule(GO_FIELD)?,
        })
    }

    /// The pairs whose value is not empty, in their order.
    pub(super) fn find<'a>(&self, text: &'a str) -> Vec<Pair<'a>> {
        let (mut all, mut done) = (Vec::new(), 0);
        let mut go_fields = self.go_field.find_iter(text).peekable();
        for key in self.value.find_iter(text) {
            if key.start() < done {
                continue;
            }
            let from = (key.start().saturating_sub(NAME_BYTES)..).find(|at| text.is_char_boundary(*at));
            let before = from.and_then(|from| text.get(from..key.start())).unwrap_or_default();
            if OF_VALIDATION.iter().any(|word| before.ends_with(word)) {
                continue;
            }
            let value = match self.name_before.find(before) {
                Some(name) => {
                    while go_fields.next_if(|field| field.start() < key.end()).is_some() {}
                    let end = go_fields.peek().filter(|field| field.as_str() == "ValueFrom:").map(regex::Match::start);
                    Pair { name: name.as_str(), value: named_value(text, key.range(), end) }
                }
                None => match in_quotes(text, key.end()) {
                    Some(value) if self.name_after.is_match(text.get(value.end..).unwrap_or_default()) => {
                        Pair { name: "", value }
                    }
                    _ => continue,
                },
            };
            done = value.value.end;
            if !["", REDACTED].contains(&text.get(value.value.clone()).unwrap_or_default()) {
                all.push(value);
            }
        }
        all
    }
}

/// The value after `key`. `variable_end` is where it ends if it is that of a variable in a struct of Go.
fn named_value(text: &str, key: Range<usize>, variable_end: Option<usize>) -> Range<usize> {
    let (start, is_go) = (key.end, text.get(key.clone()) == Some("Value:"));
    let up_to = |part: &str| start..start + part.trim_end_matches([',', ' ']).len();
    // Go does not quote it, so it may contain any character.
    if let Some(end) = variable_end.filter(|_| is_go) {
        return up_to(text.get(start..end).unwrap_or_default());
    }
    if let Some(value) = in_quotes(text, start) {
        return value;
    }
    let rest = text.get(start..).unwrap_or_default();
    let ends = |(at, c): &(usize, char)| *c == '\n' || is_go && rest.get(*at..).is_some_and(|r| r.starts_with(",}"));
    let line = rest.get(..rest.char_indices().find(ends).map_or(rest.len(), |(at, _)| at)).unwrap_or_default();
    let begin = start + line.len() - line.trim_start_matches(' ').len();
    let plain = begin..up_to(line).end.max(begin);
    match line.trim_start().starts_with(['|', '>']) {
        true => value_of(text, key.start..key.end - 1).filter(|block| block.end > plain.end).unwrap_or(plain),
        false => plain,
    }
}

/// The content of the quoted string at `start`, whose quotes may be escaped.
fn in_quotes(text: &str, start: usize) -> Option<Range<usize>> {
    let rest = text.get(start..)?.trim_start_matches(' ');
    let escapes = rest.bytes().take_while(|byte| *byte == b'\\').count();
    let quote = *rest.as_bytes().get(escapes).filter(|byte| matches!(byte, b'"' | b'\''))?;
    let inner = text.len() - rest.len() + escapes + 1;
    Some(inner..inner + quoted(text.get(inner..)?, quote, escapes))
}
