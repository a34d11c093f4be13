//! Finds the keys that the catalogue sets and a chart does not have. helm ignores them without a word.
//!
//! Many charts read keys that their values.yaml lacks. So a key counts as known when that file has it or allows any key
//! in its place, when a template names it, or when another value for it changes the objects.

use std::collections::BTreeMap;

use flate2::read::MultiGzDecoder;
use serde_json::{Value, json};

use super::helm::{Helm, HelmRelease};
use super::yaml::{Node, budget, documents};
use crate::bundle::store::verified_copy::Proven;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::inventory::Chart;

/// What a chart says about its keys.
#[derive(Default)]
struct Declared {
    /// Its values.yaml under the name "", and those of its subcharts under their directories.
    values: BTreeMap<String, Node>,
    /// The text of all templates.
    templates: String,
}

impl Declared {
    fn read(packed: &Proven) -> Result<Self> {
        let reading = || "failed to read the chart".to_owned();
        let mut all = Self::default();
        let mut archive = tar::Archive::new(MultiGzDecoder::new(std::io::BufReader::new(packed.reader())));
        for entry in archive.entries().context(reading)? {
            let entry = entry.context(reading)?;
            let (path, size) = (String::from_utf8_lossy(&entry.path_bytes()).into_owned(), entry.size());
            let chart = match path.split('/').collect::<Vec<_>>()[..] {
                [_, "values.yaml"] => Some(""),
                [_, "charts", name, "values.yaml"] => Some(name),
                _ if path.contains("/templates/") => None,
                _ => continue,
            };
            let bytes = limits::read_from(entry, size, limits::CHART).context(reading)?;
            let text = String::from_utf8_lossy(&bytes);
            if let Some(name) = chart {
                let left = budget(&text, 1);
                all.values
                    .extend(documents(&text, &left).next().and_then(|values| Some((name.to_owned(), values.ok()?))));
            } else {
                all.templates += &text;
            }
        }
        Ok(all)
    }

    /// The keys of `values`, with their paths and values, that neither a values.yaml nor a template has.
    fn lacking<'a>(&self, values: &'a BTreeMap<String, Value>) -> Vec<(Vec<&'a str>, &'a Value)> {
        let mut found = Vec::new();
        for (key, value) in values {
            let own = self.values.get("").and_then(|root| root.get(key));
            walk(vec![key], value, &own.into_iter().chain(self.values.get(key)).collect::<Vec<_>>(), &mut found);
        }
        found.retain(|(path, _)| {
            let whole = [&["Values"], &path[..]].concat();
            let named = format!(".{}", whole[whole.len() - 2..].join("."));
            let continues = |rest: &str| rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
            self.templates.split(&named).skip(1).all(continues)
        });
        found
    }
}

/// `known` are the nodes that the files of values have at `path`.
fn walk<'a>(path: Vec<&'a str>, value: &'a Value, known: &[&Node], found: &mut Vec<(Vec<&'a str>, &'a Value)>) {
    if known.is_empty() {
        return found.push((path, value));
    }
    // Below an empty table, a chart accepts any key.
    let is_fixed = known.iter().any(|node| matches!(node, Node::Map(entries) if !entries.is_empty()));
    for (key, value) in value.as_object().into_iter().flatten().filter(|_| is_fixed) {
        let below: Vec<&Node> = known.iter().filter_map(|node| node.get(key)).collect();
        walk([&path[..], &[key.as_str()]].concat(), value, &below, found);
    }
}

/// A value of the same shape in which everything differs.
fn other(value: &Value) -> Value {
    match value {
        Value::Bool(is_set) => json!(!is_set),
        Value::Number(number) => json!(number.as_i64().unwrap_or_default().saturating_add(1)),
        Value::Array(items) if items.is_empty() => json!(["other"]),
        Value::Array(items) => items.iter().map(other).collect(),
        Value::Object(table) if table.is_empty() => json!({ "other": "other" }),
        Value::Object(table) => table.iter().map(|(key, value)| (key.clone(), other(value))).collect(),
        Value::String(_) | Value::Null => json!(format!("{}other", value.as_str().unwrap_or_default())),
    }
}

/// Refuses the keys of the catalogue that have no effect on this chart, except those that the inventory sets too. Blocks.
pub(super) fn refuse_unknown_keys(
    helm: &Helm,
    release: &HelmRelease<'_>,
    chart: &Chart,
    packed: &Proven,
) -> Result<()> {
    if chart.defaults.is_empty() || chart.is_objects() {
        return Ok(());
    }
    let own = json!(chart.values);
    let mut doubtful = Declared::read(packed)?.lacking(&chart.defaults);
    doubtful.retain(|(path, _)| path.iter().try_fold(&own, |value, key| value.get(key)).is_none());
    if doubtful.is_empty() {
        return Ok(());
    }
    // Only with the values of the catalogue: those of the site may switch off what reads a key.
    let own = &release.values[..1];
    let with = |values: &[String]| helm.template(&HelmRelease { values, origins: Vec::new(), ..*release }, false);
    let base = if with(own).is_ok() { own } else { release.values };
    // Generated passwords and keys differ in every run.
    let (first, second) = (with(base)?, with(base)?);
    let mut unknown = Vec::new();
    for (path, value) in doubtful {
        let changed = path.iter().rev().fold(other(value), |value, key| json!({ *key: value }));
        // A chart that refuses the other value knows the key.
        let Ok(third) = with(&[base, &[changed.to_string()]].concat()) else { continue };
        let is_same = first.lines().zip(second.lines()).zip(third.lines()).all(|((a, b), c)| a != b || a == c);
        if is_same && first.lines().count() == third.lines().count() {
            unknown.push(path.join("."));
        }
    }
    if unknown.is_empty() {
        return Ok(());
    }
    let keys = unknown.join(", ");
    Err(Error::invalid(format!("the catalogue sets {keys} for release {}, and its chart has no such key", chart.name))
        .hint(
            "use the chart of the catalogue. For another one, set what it offers instead in `values` of the component",
        )
        .hint("a key that is in `values` too is not checked"))
}
