//! The problems of an inventory: place, message and remedy.

use std::collections::BTreeMap;
use std::fmt;
use std::io::IsTerminal;
use std::ops::Range;
use std::sync::Arc;

use miette::{GraphicalReportHandler, GraphicalTheme, LabeledSpan, ThemeCharacters, ThemeStyles};
use serde::Serialize;

use super::excerpt::Excerpt;
use super::redact::url_secrets;
use crate::core::escape::is_hidden;
use crate::core::limits::{Exceeded, check_toml};
use crate::core::text::grouped;
use crate::inventory::validate::is_secret_key;

/// The number of problems of a file that are reported.
const MOST_REPORTED: usize = 100;

/// The severity of a [`Diagnostic`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The inventory cannot be used.
    Error,
    /// The inventory can be used, but a setting may have an unwanted effect.
    Warning,
}

/// One problem of an inventory file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Diagnostic {
    /// Whether this is an error or a warning.
    pub severity: Severity,
    /// The included file that has the problem. `None` for the inventory itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<Included>,
    /// The line of the problem, from 1.
    pub line: usize,
    /// The column where the problem starts, in characters from 1.
    pub column: usize,
    /// The problem.
    pub message: String,
    /// The remedy. May be empty.
    pub help: String,
    /// The bytes of the text that the problem is about, all on one line.
    #[serde(skip)]
    pub span: Range<usize>,
    /// Bytes of the text that contain a secret. They are printed as asterisks.
    #[serde(skip)]
    pub secret: Option<Range<usize>>,
}

/// A file that an inventory includes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(into = "String")]
pub struct Included {
    /// Its path.
    pub name: String,
    pub(in crate::inventory) text: Arc<str>,
}

impl From<Included> for String {
    fn from(file: Included) -> Self {
        file.name
    }
}

impl Diagnostic {
    /// The diagnostic for this file.
    pub(in crate::inventory) fn inside(self, file: Option<Included>) -> Self {
        Self { file, ..self }
    }

    /// Creates a diagnostic for `span` of `text`. Any range is allowed: it is shortened to the part on its first line.
    pub fn new(
        severity: Severity,
        text: &str,
        span: Range<usize>,
        message: impl Into<String>,
        help: impl Into<String>,
    ) -> Self {
        number_lines(text, vec![Self::unnumbered(severity, text, span, message, help)]).remove(0)
    }

    /// As [`Self::new`], without line and column, which [`number_lines`] sets.
    pub(super) fn unnumbered(
        severity: Severity,
        text: &str,
        span: Range<usize>,
        message: impl Into<String>,
        help: impl Into<String>,
    ) -> Self {
        let start = floor(text, span.start);
        let inside = text.get(start..floor(text, span.end)).unwrap_or_default();
        let end = start + inside.find(['\n', '\r']).unwrap_or(inside.len());
        Self {
            severity,
            file: None,
            line: 0,
            column: 0,
            message: message.into(),
            help: help.into(),
            span: start..end,
            secret: None,
        }
    }
}

/// Sets the line and the column of all diagnostics, in one pass over the text.
pub(super) fn number_lines(text: &str, mut diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let mut sorted: Vec<&mut Diagnostic> = diagnostics.iter_mut().collect();
    sorted.sort_by_key(|d| d.span.start);
    let (mut at, mut line, mut column) = (0, 1, 1);
    for diagnostic in sorted {
        let between = text.get(at..diagnostic.span.start).unwrap_or_default();
        line += between.matches('\n').count();
        column = match between.rsplit_once('\n') {
            Some((_, last)) => last.chars().count() + 1,
            None => column + between.chars().count(),
        };
        (at, diagnostic.line, diagnostic.column) = (diagnostic.span.start, line, column);
    }
    diagnostics
}

/// Errors: the one problem of a TOML text that is beyond a limit.
pub(in crate::inventory) fn check_limits(text: &str) -> Result<(), Vec<Diagnostic>> {
    check_toml(text).map_err(|exceeded| {
        let at = exceeded.offset.unwrap_or(0);
        vec![Diagnostic::new(Severity::Error, text, at..at, exceeded.to_string(), Exceeded::HINT)]
    })
}

/// The first 100 diagnostics, in the given order, and the number of the others. Warnings do not displace errors.
#[must_use]
pub fn reported(diagnostics: &[Diagnostic]) -> (Vec<&Diagnostic>, usize) {
    let mut first: Vec<(usize, &Diagnostic)> = diagnostics.iter().enumerate().collect();
    first.sort_by_key(|(_, d)| d.severity);
    first.truncate(MOST_REPORTED);
    first.sort_by_key(|(index, _)| *index);
    (first.into_iter().map(|(_, d)| d).collect(), diagnostics.len().saturating_sub(MOST_REPORTED))
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Diagnostic {}

impl miette::Diagnostic for Diagnostic {
    fn severity(&self) -> Option<miette::Severity> {
        Some(match self.severity {
            Severity::Error => miette::Severity::Error,
            Severity::Warning => miette::Severity::Warning,
        })
    }
    fn help(&self) -> Option<Box<dyn fmt::Display + '_>> {
        (!self.help.is_empty()).then(|| Box::new(&self.help) as Box<dyn fmt::Display>)
    }
    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        let length = self.span.len().max(1);
        Some(Box::new(std::iter::once(LabeledSpan::new(None, self.span.start, length))))
    }
}

/// Renders the [`reported`] diagnostics for a terminal, each with its lines of the file and a caret. The output
/// has no colours and no secrets. It is ASCII except for text of the file itself.
#[must_use]
pub fn render(file: &str, text: &str, diagnostics: &[Diagnostic]) -> String {
    styled(file, text, diagnostics, ThemeStyles::none())
}

/// As [`render`], but in colours when stderr is a terminal that supports them and NO_COLOR is not set.
#[must_use]
pub fn render_for_stderr(file: &str, text: &str, diagnostics: &[Diagnostic]) -> String {
    let set = |name: &str| std::env::var_os(name).is_some_and(|v| !v.is_empty());
    let dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
    let colours = !set("NO_COLOR") && !dumb && std::io::stderr().is_terminal();
    styled(file, text, diagnostics, if colours { ThemeStyles::ansi() } else { ThemeStyles::none() })
}

fn styled(file: &str, text: &str, diagnostics: &[Diagnostic], styles: ThemeStyles) -> String {
    if diagnostics.is_empty() {
        return String::new();
    }
    let (all, mut printed) = (diagnostics, BTreeMap::new());
    let (diagnostics, more) = reported(diagnostics);
    let theme = GraphicalTheme { characters: ThemeCharacters::ascii(), styles };
    let handler = GraphicalReportHandler::new_themed(theme).with_width(110).with_links(false).with_context_lines(1);
    let mut out = String::new();
    for diagnostic in diagnostics {
        let (file, text) = diagnostic.file.as_ref().map_or((file, text), |own| (own.name.as_str(), &*own.text));
        let name = |d: &Diagnostic| d.file.as_ref().map(|own| own.name.clone());
        let of_file = all.iter().filter(|other| name(other) == name(diagnostic));
        let shown = printed.entry(file).or_insert_with(|| printable(text, of_file));
        let excerpt = Excerpt::around(file, shown, diagnostic.span.start, diagnostic.line);
        let report = excerpt.map(|excerpt| miette::Report::new(diagnostic.clone()).with_source_code(excerpt));
        let level = match diagnostic.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
        };
        let mut body = String::new();
        if report.is_none_or(|report| handler.render_report(&mut body, report.as_ref()).is_err()) {
            // A line is too long, or the span is outside the text.
            let Diagnostic { line, column, help, .. } = diagnostic;
            body = format!("  {file}:{line}:{column}: {diagnostic}\n  help: {help}\n");
        }
        // miette counts the column in bytes, but an editor counts characters.
        let bytes = text.get(..diagnostic.span.start).map_or(0, |b| b.len() - b.rfind('\n').map_or(0, |at| at + 1));
        let place = |column: usize| format!("{file}:{}:{column}", diagnostic.line);
        body = body.replacen(&place(bytes + 1), &place(diagnostic.column), 1);
        out.push_str(level);
        out.push_str(":\n");
        out.push_str(body.trim_end());
        out.push_str("\n\n");
    }
    if more > 0 {
        out.push_str(&format!("and {} more\n", grouped(more as u64)));
    }
    out
}

// Overwrites secrets and control characters with the same number of bytes, so that spans remain valid. The newline at
// the end is the place for a caret after the last character.
fn printable<'a>(text: &str, diagnostics: impl Iterator<Item = &'a Diagnostic>) -> String {
    let mut secrets: Vec<Range<usize>> = diagnostics.filter_map(|d| d.secret.clone()).collect();
    // The lines around a diagnostic are printed too. A file with a syntax error has no tree, so secrets are found by
    // the keys in the text.
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        let hidden = line.match_indices('=').map(|(at, _)| at).find(|at| ends_in_secret_key(&line[..*at]));
        secrets.extend(hidden.map(|at| start + at + 1..start + line.len()));
        start += line.len();
    }
    secrets.extend(url_secrets(text));
    let mut is_secret = vec![false; text.len()];
    for secret in secrets {
        is_secret.get_mut(secret.start..secret.end.min(text.len())).unwrap_or_default().fill(true);
    }
    let mut out = String::with_capacity(text.len() + 1);
    for (at, c) in text.char_indices() {
        let hidden = c != '\n' && is_secret[at];
        if hidden || (!matches!(c, ' '..='~' | '\n' | '\t') && is_hidden(c)) {
            let mark = if hidden {
                "*"
            } else if c == '\r' {
                " "
            } else {
                "?"
            };
            out.push_str(&mark.repeat(c.len_utf8()));
        } else {
            out.push(c);
        }
    }
    out.push('\n');
    out
}

// Whether the text before a `=` ends with the key of a secret.
fn ends_in_secret_key(before: &str) -> bool {
    let key = before.trim_end().trim_end_matches(['"', '\'']);
    is_secret_key(key.rsplit([' ', '\t', '{', ',', '.', '"', '\'']).next().unwrap_or_default())
}

// The character boundary at or before `at`.
fn floor(text: &str, at: usize) -> usize {
    let at = at.min(text.len());
    (0..=at).rev().find(|i| text.is_char_boundary(*i)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diagnostic_column_is_counted_in_characters() {
        let text = "a = { b = \"\u{e9}\u{6f22}\", c = 1 }\n";
        let at = text.find('1').unwrap_or_default();
        let found = [Diagnostic::new(Severity::Error, text, at..at + 1, "wrong", "right")];
        let shown = render("x.toml", text, &found);
        assert!(found[0].column == 21 && shown.contains("[x.toml:1:21]"), "{shown}");
    }

    #[test]
    fn coloured_diagnostic_has_the_same_text_as_the_plain_diagnostic() {
        let text = "[cluster]\nname = \"A\"\n";
        let found = [Diagnostic::new(Severity::Error, text, 17..20, "wrong", "right")];
        let (plain, coloured) = (render("x.toml", text, &found), styled("x.toml", text, &found, ThemeStyles::ansi()));
        assert!(!plain.contains('\u{1b}') && coloured.contains('\u{1b}'));
        let mut bare = String::new();
        for (index, part) in coloured.split('\u{1b}').enumerate() {
            bare.push_str(if index == 0 { part } else { part.split_once('m').map_or(part, |(_, rest)| rest) });
        }
        assert_eq!(bare, plain);
    }
}
