//! The variables of one host, with the templates that only name other variables.

use super::data::Data;
use super::groups::{Scope, Variable};
use crate::inventory::file::redact::is_secret_key;

/// The most bytes of a value that is converted.
const LONGEST_VALUE: usize = 4096;
/// The most variables that a template may need. This ends a template that names itself.
const MOST_REFERENCES: usize = 32;

pub(super) struct Variables<'a> {
    pub(super) host: &'a str,
    /// The strongest first.
    pub(super) layers: Vec<&'a Scope>,
}

impl<'a> Variables<'a> {
    /// The definition that applies to the host, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&'a Variable> {
        let variable = self.layers.iter().find_map(|scope| scope.get(name))?;
        let is_empty = match &variable.data {
            Data::Null => true,
            Data::Text(text) => text.is_empty(),
            Data::Encrypted(_) | Data::List(_) | Data::Map(_) => false,
        };
        (!is_empty).then_some(variable)
    }

    /// The first of these names that the host has.
    pub(super) fn first_of(&self, names: &[&'static str]) -> Option<(&'static str, &'a Variable)> {
        names.iter().find_map(|name| Some((*name, self.get(name)?)))
    }

    /// Records that the new inventory has the meaning of a variable. The definitions that it overrides have none.
    pub(super) fn mark_used(&self, name: &str) {
        self.layers.iter().filter_map(|scope| scope.get(name)).for_each(|variable| variable.is_used.set(true));
    }

    /// Converts the text of a variable, and marks the variable as used if `convert` returns a result.
    pub(super) fn use_text<T>(&self, name: &str, convert: impl FnOnce(String) -> Option<T>) -> Option<T> {
        let converted = convert(self.text(&self.get(name)?.data)?)?;
        self.mark_used(name);
        Some(converted)
    }

    /// The text of a value. `None` for a list, a mapping, a secret, or a template that only Ansible can compute.
    pub(super) fn text(&self, data: &Data) -> Option<String> {
        let Data::Text(text) = data else { return None };
        self.expand(text, false)
    }

    /// A text that is equal for equal passwords. It must not be printed or written.
    pub(super) fn identity_of_secret(&self, data: &Data) -> String {
        let (Data::Text(text) | Data::Encrypted(text)) = data else { return String::new() };
        self.expand(text, true).unwrap_or_else(|| text.chars().take(LONGEST_VALUE).collect())
    }

    fn expand(&self, template: &str, may_be_secret: bool) -> Option<String> {
        let mut text = within_limit(template)?.to_owned();
        let mut references = Vec::new();

        while let Some((before, rest)) = text.split_once("{{") {
            let (name, after) = rest.split_once("}}").filter(|_| references.len() < MOST_REFERENCES)?;
            let value = within_limit(self.reference(name.trim(), may_be_secret)?)?;

            references.push(name.trim().to_owned());
            text = format!("{before}{value}{after}");
        }
        if text.contains("{%") {
            return None;
        }

        references.iter().for_each(|name| self.mark_used(name));
        Some(text)
    }

    fn reference(&self, name: &str, may_be_secret: bool) -> Option<&'a str> {
        let is_secret = is_secret_key(name) || name.ends_with("pass") || name.ends_with("pwd");
        match name {
            "inventory_hostname" => Some(self.host),
            "inventory_hostname_short" => self.host.split('.').next(),
            _ if is_secret && !may_be_secret => None,
            _ => match &self.get(name)?.data {
                Data::Text(text) => Some(text),
                Data::Encrypted(text) if may_be_secret => Some(text),
                _ => None,
            },
        }
    }
}

fn within_limit(text: &str) -> Option<&str> {
    (text.len() <= LONGEST_VALUE).then_some(text)
}
