//! The inventory of an adopted cluster while it is collected, with the report.

use serde_json::{Value, json};

use super::report::{Report, Verdict};
use super::tree::Settings;
use crate::core::error::{Context as _, Result};

/// The tables in the order of the file. Others follow.
const ORDER: [&str; 7] = ["include", "cluster", "network", "endpoint", "cni", "defaults", "etcd"];

/// An inventory and a report that are not complete yet.
#[derive(Debug, Clone, Default)]
pub struct Draft {
    tables: Value,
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
        let last = |name: &str| ["hosts", "adopt"].iter().position(|own| *own == name);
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
