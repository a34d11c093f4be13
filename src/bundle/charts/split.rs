//! Splits a file of objects into its documents, as YAML. Pure.
//!
//! kubectl reads a file that starts with `{` as JSON, which is not always YAML: it may have several values, and the
//! escapes `\/` and `\ud83d\ude00`.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// The text from one `---` to the next, or one value of JSON.
pub(super) struct Document<'a> {
    /// The number of its first line.
    pub(super) line: usize,
    /// Owned when YAML cannot read the file as it is.
    pub(super) text: Cow<'a, str>,
}

pub(super) fn split(text: &str) -> Vec<Document<'_>> {
    of_json(text).unwrap_or_else(|| of_yaml(text))
}

/// The text itself, unless it is JSON that YAML cannot read.
pub(super) fn as_yaml(text: &str) -> Cow<'_, str> {
    let Some(values) = of_json(text) else { return Cow::Borrowed(text) };
    Cow::Owned(values.iter().map(|value| separated(&value.text)).collect())
}

/// The text as a part of a longer file.
pub(super) fn separated(text: &str) -> String {
    format!("---\n{text}{}", if text.ends_with('\n') { "" } else { "\n" })
}

/// YAML allows `---` at the start of a line nowhere else. A directive belongs to the document after it.
fn of_yaml(text: &str) -> Vec<Document<'_>> {
    let (mut all, mut offset, mut follows_directive) = (Vec::new(), 0, false);
    let (mut start, mut first_line) = (0, 1);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let is_marker =
            line.strip_prefix("---").is_some_and(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        let is_directive = line.starts_with("%YAML ") || line.starts_with("%TAG ");
        if (is_marker || is_directive) && !follows_directive && offset > start {
            all.push(Document { line: first_line, text: Cow::Borrowed(&text[start..offset]) });
            (start, first_line) = (offset, index + 1);
        }
        follows_directive = is_directive || follows_directive && !is_marker;
        offset += line.len();
    }
    all.push(Document { line: first_line, text: Cow::Borrowed(&text[start..]) });
    all
}

/// `None` when the text is no JSON of objects, or when it is one value that YAML reads too.
fn of_json(text: &str) -> Option<Vec<Document<'_>>> {
    let (mut all, mut rest, mut line) = (Vec::new(), text, 1);
    while !rest.trim_ascii_start().is_empty() {
        let (space, next) = rest.split_at_checked(rest.len() - rest.trim_ascii_start().len())?;
        if !next.starts_with('{') {
            return None;
        }

        let mut values = serde_json::Deserializer::from_str(next).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, after) = next.split_at_checked(values.byte_offset())?;
        // Millions of tiny values would fill the memory.
        if !value.contains("apiVersion") {
            return None;
        }

        line += space.matches('\n').count();
        all.push(Document { line, text: Cow::Owned(with_escapes_of_yaml(value)?) });
        line += value.matches('\n').count();
        rest = after;
    }

    let is_yaml = all.len() < 2 && all.iter().all(|value| value.text == text.trim_ascii());
    (!is_yaml).then_some(all)
}

/// In valid JSON, each backslash starts an escape in a string.
fn with_escapes_of_yaml(json: &str) -> Option<String> {
    let (mut yaml, mut rest) = (String::with_capacity(json.len()), json);
    while let Some(start) = rest.find('\\') {
        let (before, escape) = rest.split_at_checked(start)?;
        yaml += before;

        rest = if let Some((character, after)) = surrogate_pair(escape) {
            yaml += &format!("\\U{:08X}", u32::from(character));
            after
        } else {
            let (short, after) = escape.split_at_checked(2)?;
            yaml += if short == r"\/" { "/" } else { short };
            after
        };
    }
    Some(yaml + rest)
}

/// The character that the first two escapes of the text encode together, and the text after them.
fn surrogate_pair(text: &str) -> Option<(char, &str)> {
    let (pair, after) = text.split_at_checked(r"\ud83d\ude00".len()).filter(|_| text.starts_with(r"\u"))?;
    Some((serde_json::from_str(&format!("\"{pair}\"")).ok()?, after))
}
