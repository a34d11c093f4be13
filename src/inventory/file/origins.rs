//! The merged inventory, with the file and the line of each value.

use std::fmt::Write as _;

use serde::Serialize;
use serde_json::{Value, json};
use toml::de::{DeTable, DeValue};

use super::diagnostic::{Diagnostic, Severity, number_lines};
use super::include::Texts;
use super::redact::url_secrets;

/// One value of the merged inventory.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Origin {
    /// The keys and the indices of the value, from the root.
    pub path: Vec<Value>,
    pub value: Value,
    /// The file that sets the value.
    pub file: String,
    pub line: usize,
}

/// The values of `root` in the order of TOML: those of a table come before its tables. `json` has the same values.
pub(in crate::inventory) fn origins(texts: &Texts, root: &DeTable<'_>, json: &Value, file: &str) -> Vec<Origin> {
    let mut all = Vec::new();
    collect(root, json, &mut Vec::new(), &mut all);
    let place = |(_, _, span): &(_, _, std::ops::Range<usize>)| {
        Diagnostic::unnumbered(Severity::Warning, &texts.all, span.clone(), "", "")
    };
    let places = number_lines(&texts.all, all.iter().map(place).collect()).into_iter().map(|d| texts.localize(d));
    let origin = |((path, value, _), place): ((_, _, _), Diagnostic)| {
        let file = place.file.map_or_else(|| file.to_owned(), |included| included.name);
        Origin { path, value: masked(value), file, line: place.line }
    };
    all.into_iter().zip(places).map(origin).collect()
}

type Found = (Vec<Value>, Value, std::ops::Range<usize>);

fn collect(table: &DeTable<'_>, json: &Value, path: &mut Vec<Value>, all: &mut Vec<Found>) {
    let has_tables = |value: &DeValue<'_>| match value {
        DeValue::Table(table) => !table.is_empty(),
        DeValue::Array(items) => {
            !items.is_empty() && items.iter().all(|item| item.get_ref().as_table().is_some_and(|t| !t.is_empty()))
        }
        _ => false,
    };
    let (tables, values): (Vec<_>, Vec<_>) = table.iter().partition(|(_, value)| has_tables(value.get_ref()));
    for (key, value) in values.into_iter().chain(tables) {
        let own = &json[key.get_ref().as_ref()];
        path.push(json!(key.get_ref()));
        match value.get_ref() {
            other if !has_tables(other) => all.push((path.clone(), own.clone(), value.span())),
            DeValue::Table(inner) => collect(inner, own, path, all),
            other => {
                let items = other.as_array().into_iter().flatten().filter_map(|item| item.get_ref().as_table());
                for (index, item) in items.enumerate() {
                    path.push(json!(index));
                    collect(item, &own[index], path, all);
                    path.pop();
                }
            }
        }
        path.pop();
    }
}

/// The query of a URL may be a token.
fn masked(value: Value) -> Value {
    match value {
        Value::String(mut text) => {
            url_secrets(&text).into_iter().rev().for_each(|range| text.replace_range(range, "***"));
            text.into()
        }
        Value::Array(items) => items.into_iter().map(masked).collect(),
        other => other,
    }
}

/// The values as TOML, each with its origin in a comment.
#[must_use]
pub fn origins_text(all: &[Origin]) -> String {
    let key = |word: &Value| {
        let is_bare =
            |text: &&str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
        word.as_str().filter(is_bare).map_or_else(|| word.to_string(), str::to_owned)
    };
    let name = |path: &[Value]| path.iter().filter(|part| part.is_string()).map(key).collect::<Vec<_>>().join(".");
    let (mut out, mut open) = (String::new(), &[][..]);
    for Origin { path, value, file, line } in all {
        let Some((last, table)) = path.split_last() else { continue };
        let shared = open.iter().zip(table).take_while(|(a, b)| a == b).count();
        for (at, part) in table.iter().enumerate().skip(shared) {
            if part.is_number() {
                let _ = writeln!(out, "\n[[{}]]", name(&table[..at]));
            } else if at + 1 == table.len() {
                let _ = writeln!(out, "\n[{}]", name(table));
            }
        }
        open = table;
        let _ = writeln!(
            out,
            "{} = {}  # {file}:{line}",
            key(last),
            crate::inventory::addons::catalog_line::as_toml(value)
        );
    }
    out.trim_start().to_owned()
}
