//! The groups, hosts and variables of an Ansible inventory, from INI or YAML.

use std::collections::BTreeMap;

use yaml_serde::Value;

use crate::core::error::{Error, Result};
use crate::core::escape::environment_words;
use crate::core::limits::{self, RANGE_HOSTS};
use crate::core::ranges::expand;

pub(super) type Variables = BTreeMap<String, String>;

#[derive(Default)]
struct Group {
    hosts: Vec<String>,
    children: Vec<String>,
    variables: Variables,
}

#[derive(Default)]
pub(super) struct Groups {
    groups: BTreeMap<String, Group>,
    hosts: BTreeMap<String, Variables>,
    /// How often a group names a host.
    entries: u64,
}

impl Groups {
    /// Errors (`Invalid`): they quote no line, which may have a password.
    pub(super) fn read(text: &str) -> Result<Self> {
        let mut all = Self::default();
        if text.lines().any(|line| line.starts_with('[')) {
            all.read_ini(text)?;
            return Ok(all);
        }

        let root: Value = limits::yaml::from_str(text).map_err(|error| {
            let line = error.location().map_or(1, |at| at.line());
            Error::invalid(format!("it is neither INI nor YAML (line {line})"))
        })?;
        for (name, group) in entries(&root) {
            all.read_yaml(&name, group)?;
        }
        Ok(all)
    }

    fn read_ini(&mut self, text: &str) -> Result<()> {
        let mut section = "all";
        for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
            if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                section = name;
                continue;
            }

            let words: Vec<String> =
                environment_words(line).into_iter().take_while(|word| !word.starts_with('#')).collect();
            let Some((first, rest)) = words.split_first() else { continue };
            match section.split_once(':') {
                Some((group, "children")) => self.group(group).children.push(first.clone()),
                Some((group, _)) => self.group(group).variables.extend(assignment(&words.join(" "))),
                None => self.add_hosts(section, first, rest.iter().filter_map(|word| assignment(word)).collect())?,
            }
        }
        Ok(())
    }

    fn read_yaml(&mut self, name: &str, group: &Value) -> Result<()> {
        self.group(name).variables.extend(variables(&group["vars"]));
        for (pattern, host) in entries(&group["hosts"]) {
            self.add_hosts(name, &pattern, variables(host))?;
        }
        for (child, group) in entries(&group["children"]) {
            self.read_yaml(&child, group)?;
            self.group(name).children.push(child);
        }
        Ok(())
    }

    fn group(&mut self, name: &str) -> &mut Group {
        self.groups.entry(name.to_owned()).or_default()
    }

    /// `pattern` is like `node1`, `node[01:09]` or `node1:2222`.
    fn add_hosts(&mut self, group: &str, pattern: &str, mut variables: Variables) -> Result<()> {
        let mut pattern = pattern;
        if let Some((name, port)) = pattern.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()) {
            variables.insert("ansible_port".into(), port.into());
            pattern = name;
        }

        let range =
            expand(&pattern.replace(':', "-")).map_err(|why| Error::invalid(format!("a range in {group}: {why}")))?;
        for name in range.unwrap_or_else(|| vec![pattern.to_owned()]) {
            // A host is usually in up to four groups.
            self.entries += 1;
            RANGE_HOSTS.check(self.entries / 4).map_err(|exceeded| Error::beyond("the list of hosts", exceeded))?;

            self.hosts.entry(name.clone()).or_default().extend(variables.clone());
            self.group(group).hosts.push(name);
        }
        Ok(())
    }

    /// The hosts of these groups and of their children, in the order of the file.
    pub(super) fn members<'a>(&'a self, names: &[&'a str]) -> Vec<&'a str> {
        let children = |name: &str| {
            self.groups.get(name).into_iter().flat_map(|group| &group.children).map(String::as_str).collect()
        };
        let groups = reachable(names.to_vec(), children).into_iter().filter_map(|name| self.groups.get(name));
        groups.flat_map(|group| &group.hosts).map(String::as_str).collect()
    }

    /// The variables of a host. Its own replace those of its groups, and these those of their parents.
    pub(super) fn variables(&self, host: &str) -> Variables {
        let with = |has: &dyn Fn(&Group) -> bool| -> Vec<&str> {
            self.groups
                .iter()
                .filter(|(name, group)| *name != "all" && has(group))
                .map(|(name, _)| name.as_str())
                .collect()
        };
        let own = with(&|group| group.hosts.iter().any(|name| name == host));
        let nearest_first = reachable(own, |child| with(&|group| group.children.iter().any(|name| name == child)));

        let groups = nearest_first.into_iter().chain(["all"]).rev().filter_map(|name| self.groups.get(name));
        groups.map(|group| &group.variables).chain(self.hosts.get(host)).flat_map(Variables::clone).collect()
    }
}

/// These names and all that follow from them, each once, also when groups contain each other.
fn reachable<'a>(mut names: Vec<&'a str>, next: impl Fn(&str) -> Vec<&'a str>) -> Vec<&'a str> {
    let mut done = 0;
    while let Some(name) = names.get(done) {
        for other in next(name) {
            if !names.contains(&other) {
                names.push(other);
            }
        }
        done += 1;
    }
    names
}

fn assignment(text: &str) -> Option<(String, String)> {
    text.split_once('=').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
}

fn scalar(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_u64().map(|number| number.to_string()))
}

fn entries(map: &Value) -> impl Iterator<Item = (String, &Value)> {
    map.as_mapping().into_iter().flatten().filter_map(|(key, value)| Some((scalar(key)?, value)))
}

fn variables(map: &Value) -> Variables {
    entries(map).filter_map(|(name, value)| Some((name, scalar(value)?))).collect()
}
