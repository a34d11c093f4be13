//! The inventory of a lab while it is derived, with the reasons for its differences.

use serde_json::{Value, json};

use super::addresses::Addresses;
use super::changes::{Reasons, below};
use super::decisions::ADDRESS;
use super::site::Site;
use crate::lab::kernel::Kernel;
use crate::lab::model::{LabOptions, Made};

/// The lab for which an inventory is derived.
pub(super) struct Target<'a> {
    pub(super) options: &'a LabOptions,
    pub(super) made: &'a Made,
    /// That of this machine.
    pub(super) kernel: Kernel,
    /// Whether the bundle contains `provision`, which the built-in registry needs.
    pub(super) can_serve_images: bool,
}

pub(super) struct Draft<'a> {
    pub(super) site: &'a Site,
    pub(super) target: &'a Target<'a>,
    pub(super) addresses: Addresses,
    pub(super) lab: Value,
    pub(super) reasons: Reasons,
}

impl Draft<'_> {
    /// Records why the lab may differ from the site at this key.
    pub(super) fn explain(&mut self, key: &str, reason: &str) {
        self.reasons.insert(key.to_owned(), reason.to_owned());
    }

    /// The lab's value of a key like `endpoint.mode`.
    pub(super) fn get(&self, key: &str) -> &Value {
        at(&self.lab, key)
    }

    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>, reason: &str) {
        self.put(key, value);
        self.explain(key, reason);
    }

    /// Sets a value whose differences have their reasons already.
    pub(super) fn put(&mut self, key: &str, value: impl Into<Value>) {
        let mut place = &mut self.lab;
        for name in key.split('.') {
            if !place.is_object() {
                *place = json!({});
            }
            place = &mut place[name];
        }
        *place = value.into();
    }

    pub(super) fn omit(&mut self, key: &str, reason: &str) {
        let (table, name) = key.rsplit_once('.').unwrap_or(("", key));
        if let Some(Value::Object(table)) = self.get_mut(table) {
            table.remove(name);
        }
        self.explain(key, reason);
    }

    /// The items of a list of the lab. Empty when it has no such key.
    pub(super) fn items(&self, key: &str) -> Vec<Value> {
        self.get(key).as_array().cloned().unwrap_or_default()
    }

    /// The tables of a list of the lab, for changes that have their reasons already.
    pub(super) fn tables_mut(&mut self, key: &str) -> impl Iterator<Item = &mut serde_json::Map<String, Value>> {
        self.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten().filter_map(Value::as_object_mut)
    }

    /// Removes items from a list of the lab.
    pub(super) fn retain(&mut self, key: &str, is_kept: impl Fn(&Value) -> bool, reason: &str) {
        let (kept, removed): (Vec<Value>, Vec<Value>) = self.items(key).into_iter().partition(is_kept);
        match (kept.is_empty(), removed.is_empty()) {
            (_, true) => {}
            (true, false) => self.omit(key, reason),
            (false, false) => self.set(key, kept, reason),
        }
    }

    /// The value of the key `name` of `table`, with other addresses than those of the site.
    pub(super) fn without_addresses(&mut self, table: &str, name: &str, value: &Value) -> Value {
        let key = below(table, name);
        let Value::Object(entries) = value else {
            self.explain(&key, ADDRESS);
            return self.addresses.replaced(name, value);
        };
        entries.iter().map(|(name, value)| (name.clone(), self.without_addresses(&key, name, value))).collect()
    }

    fn get_mut(&mut self, key: &str) -> Option<&mut Value> {
        key.split_terminator('.').try_fold(&mut self.lab, |table, name| table.get_mut(name))
    }
}

/// The value of a key like `endpoint.mode`. Null when there is none.
pub(super) fn at<'v>(root: &'v Value, key: &str) -> &'v Value {
    key.split('.').fold(root, |table, name| &table[name])
}
