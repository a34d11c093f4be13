//! The inventory of an adopted cluster while it is collected, with the report.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::report::{Report, Verdict};
use super::tree::Settings;
use crate::core::error::{Context as _, Result};
use crate::core::secret::SecretText;

/// The tables in the order of the file. Others follow.
const ORDER: [&str; 7] = ["include", "cluster", "network", "endpoint", "cni", "defaults", "etcd"];

/// An inventory and a report that are not complete yet.
#[derive(Debug, Clone, Default)]
pub struct Draft {
    tables: Value,
    /// The keys that change the static pods. They are set when those of the nodes have been compared.
    later: Vec<(Vec<&'static str>, Value)>,
    /// The directory for the copies of files, relative to the inventory.
    pub directory: String,
    /// The copies, by their path relative to the inventory.
    pub copies: BTreeMap<String, SecretText>,
    pub report: Report,
}

impl Draft {
    /// Sets a key of the inventory. Null, and an empty list or table, set nothing.
    pub fn set(&mut self, path: &[&str], value: impl Into<Value>) {
        let value = without_nulls(&value.into());
        if value.is_null() || value == json!([]) || value == json!({}) {
            return;
        }
        let mut at = &mut self.tables;
        for key in path {
            if !at.is_object() {
                *at = json!({});
            }
            at = &mut at[*key];
        }
        *at = value;
    }

    pub(super) fn set_later(&mut self, path: &[&'static str], value: impl Into<Value>) {
        self.later.push((path.to_vec(), value.into()));
    }

    /// Sets the keys with which the first apply changes the static pods.
    pub fn finish(&mut self) {
        for (path, value) in std::mem::take(&mut self.later) {
            self.set(&path, value);
        }
    }

    /// Adds a copy of the file at this path of a node, and returns its `source`.
    pub(super) fn copy(&mut self, path: &str, content: &SecretText) -> String {
        let source = format!("{}{path}", self.directory);
        self.copies.insert(source.clone(), content.clone());
        source
    }

    /// Sets a key of a host.
    pub fn set_of_host(&mut self, name: &str, key: &str, value: &str) {
        let hosts = self.tables.get_mut("hosts").and_then(Value::as_array_mut).into_iter().flatten();
        hosts.filter(|host| host["name"] == name).for_each(|host| host[key] = value.into());
    }

    pub(super) fn get(&self, path: &[&str]) -> &Value {
        path.iter().fold(&self.tables, |at, key| &at[*key])
    }

    pub(super) fn kept(&mut self, host: &str, what: impl AsRef<str>, detail: impl AsRef<str>) {
        self.report.add(Verdict::Kept, host, what, detail);
    }

    pub(super) fn changed(&mut self, host: &str, what: impl AsRef<str>, disruption: impl AsRef<str>) {
        self.report.add(Verdict::Changed, host, what, disruption);
    }

    /// Adds a reason that prevents the adoption.
    pub fn refuse(&mut self, host: &str, what: impl AsRef<str>, remedy: impl AsRef<str>) {
        self.report.add(Verdict::Refused, host, what, remedy);
    }

    /// The text of the inventory.
    pub fn text(&self) -> Result<String> {
        let mut tables: Vec<(&String, &Value)> = self.tables.as_object().into_iter().flatten().collect();
        let last = |name: &str| ["hosts", "adopt", "adopt_files"].iter().position(|own| *own == name);
        tables.sort_by_key(|(name, _)| (last(name), ORDER.iter().position(|own| own == name).unwrap_or(ORDER.len())));
        let mut out =
            "# Written by `provision adopt`: the cluster as it runs. Change it after the first apply.\n".to_owned();
        for (name, table) in tables {
            let one = Settings::from_iter([(name.clone(), table.clone())]);
            out += &format!("\n{}", toml::to_string(&one).context(|| format!("failed to write [{name}] as TOML"))?);
        }
        Ok(out)
    }
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(all) => {
            all.iter().filter(|(_, v)| !v.is_null()).map(|(k, v)| (k.clone(), without_nulls(v))).collect()
        }
        Value::Array(all) => all.iter().map(without_nulls).collect(),
        other => other.clone(),
    }
}
