//! Paths of keys and indices in an inventory, and their places in the text.

use std::ops::Range;

use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::diagnostic::{Diagnostic, Severity, number_lines};
use super::include::Texts;

/// Keys and list indices, starting at the root, like `["hosts", "2", "name"]`.
pub(in crate::inventory) type Path = Vec<String>;

/// A problem at a path. [`Tree::place`] converts it to a [`Diagnostic`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::inventory) struct Finding {
    pub severity: Severity,
    pub path: Path,
    pub message: String,
    pub help: String,
    /// Whether the caret points at the key instead of the value.
    pub on_key: bool,
    /// Whether the value is a secret that must not be printed.
    pub secret: bool,
}

impl Finding {
    pub fn error(path: Path, message: impl Into<String>, help: impl Into<String>) -> Self {
        let (message, help) = (message.into(), help.into());
        Self { severity: Severity::Error, path, message, help, on_key: false, secret: false }
    }
    pub fn warning(path: Path, message: impl Into<String>, help: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, ..Self::error(path, message, help) }
    }
}

/// Calls `visit` with the path and the value of everything below `json`. Where `visit` returns `false`, it skips what
/// is below that value.
pub(in crate::inventory) fn each(json: &Value, visit: &mut impl FnMut(&Path, &Value) -> bool) {
    fn below(path: &mut Path, json: &Value, visit: &mut impl FnMut(&Path, &Value) -> bool) {
        let mut enter = |part: String, value: &Value| {
            path.push(part);
            if visit(path, value) {
                below(path, value, visit);
            }
            path.pop();
        };
        match json {
            Value::Object(table) => table.iter().for_each(|(key, value)| enter(key.clone(), value)),
            Value::Array(items) => items.iter().enumerate().for_each(|(index, item)| enter(index.to_string(), item)),
            _ => {}
        }
    }
    below(&mut Path::new(), json, visit);
}

/// The texts of an inventory with their merged TOML tree.
pub(in crate::inventory) struct Tree<'i> {
    pub texts: &'i Texts,
    pub root: DeTable<'i>,
}

impl Tree<'_> {
    /// Adds the places in the text to findings, and keeps their order.
    pub fn place(&self, findings: Vec<Finding>) -> Vec<Diagnostic> {
        self.numbered(findings.into_iter().map(|finding| self.with_span(finding)).collect())
    }

    /// Adds the files and the lines to diagnostics with spans in the text of all files.
    pub fn numbered(&self, diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
        number_lines(&self.texts.all, diagnostics).into_iter().map(|d| self.texts.localize(d)).collect()
    }

    /// When the path is not in the text (a default or a missing key), the
    /// place is the nearest table around it that is.
    fn with_span(&self, finding: Finding) -> Diagnostic {
        let (key, value) = self.spans(&finding.path);
        // For a value of several lines (a table or a list), the caret points at the key.
        let long = self.texts.all.get(value.clone()).is_none_or(|v| v.contains('\n'));
        let span = if (finding.on_key || long) && !key.is_empty() { key } else { value.clone() };
        let mut diagnostic =
            Diagnostic::unnumbered(finding.severity, &self.texts.all, span, finding.message, finding.help);
        diagnostic.secret = finding.secret.then_some(value);
        diagnostic
    }

    // The spans of the key and of the value at the deepest part of `path` that exists.
    fn spans(&self, path: &[String]) -> (Range<usize>, Range<usize>) {
        let mut key_span = 0..0;
        let mut value_span = 0..0;
        let mut table = Some(&self.root);
        let mut list: Option<&[Spanned<DeValue<'_>>]> = None;
        for part in path {
            // A list that is written as a single item has no index in the text.
            if part == "0" && table.is_some_and(|t| !t.contains_key("0")) {
                continue;
            }
            let next = if let Some(here) = table {
                here.get_key_value(part.as_str()).map(|(key, value)| (key.span(), value))
            } else {
                let item = part.parse::<usize>().ok().and_then(|index| list?.get(index));
                item.map(|value| (0..0, value))
            };
            let Some((key, value)) = next else { break };
            (key_span, value_span) = (key, value.span());
            table = value.get_ref().as_table();
            list = value.get_ref().as_array().map(|a| &a[..]);
        }
        (key_span, value_span)
    }
}

/// Creates a path from its parts.
pub(in crate::inventory) fn at<const N: usize>(parts: [&str; N]) -> Path {
    parts.iter().map(|p| (*p).to_owned()).collect()
}

/// Returns `path` with one more part.
pub(in crate::inventory) fn under(path: &Path, part: impl ToString) -> Path {
    let mut longer = path.clone();
    longer.push(part.to_string());
    longer
}
