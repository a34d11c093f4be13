//! The groups, hosts and variables of an Ansible inventory.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::data::Data;
use super::pattern::{Pattern, expand};
use super::place::{Place, shown_name};
use crate::core::error::{Error, Result};
use crate::core::limits::{RANGE_HOSTS, RANGE_VALUES};

/// The groups to which Kubespray's playbooks add the hosts of other groups: each child with its parent.
const IMPLIED_PARENTS: [(&str, &str); 7] = [
    ("kube-master", "kube_control_plane"),
    ("kube-node", "kube_node"),
    ("calico-rr", "calico_rr"),
    ("k8s-cluster", "k8s_cluster"),
    ("kube_control_plane", "k8s_cluster"),
    ("kube_node", "k8s_cluster"),
    ("calico_rr", "k8s_cluster"),
];

/// What a file of variables belongs to.
#[derive(Debug, Clone, Copy)]
pub enum Owner<'a> {
    Group(&'a str),
    Host(&'a str),
}

pub(super) struct Variable {
    pub(super) data: Data,
    pub(super) place: Place,
    /// Whether the new inventory has all of its meaning.
    pub(super) is_used: Cell<bool>,
}

impl Variable {
    pub(super) fn new(data: Data, place: Place) -> Rc<Self> {
        Rc::new(Self { data, place, is_used: Cell::new(false) })
    }
}

pub(super) type Scope = BTreeMap<String, Rc<Variable>>;

/// The variables of one group or host.
#[derive(Default)]
pub(super) struct Scopes {
    pub(super) inline: Scope,
    /// Those of `group_vars` or `host_vars`.
    pub(super) of_files: Scope,
}

#[derive(Default)]
struct Group {
    hosts: Vec<String>,
    children: Vec<String>,
    parents: BTreeSet<String>,
    scopes: Scopes,
}

#[derive(Default)]
struct Host {
    groups: BTreeSet<String>,
    scopes: Scopes,
}

#[derive(Default)]
pub(super) struct Groups {
    groups: BTreeMap<String, Group>,
    hosts: BTreeMap<String, Host>,
    /// How often a group names a host.
    entries: u64,
    /// How many variables the hosts have got.
    host_values: u64,
    /// Sentences about the parts of the files that are not used.
    pub(super) notes: Vec<String>,
}

impl Groups {
    fn group(&mut self, name: &str) -> &mut Group {
        self.groups.entry(name.to_owned()).or_default()
    }

    pub(super) fn add_group(&mut self, name: &str) {
        self.group(name);
    }

    pub(super) fn add_child(&mut self, parent: &str, child: &str) {
        if parent != child && self.group(child).parents.insert(parent.to_owned()) {
            self.group(parent).children.push(child.to_owned());
        }
    }

    /// Errors (`Invalid`): the pattern is malformed, or there are too many hosts.
    pub(super) fn add_hosts(&mut self, group: &str, pattern: &str, mut variables: Scope, place: &Place) -> Result<()> {
        // The name of a host is printed, and the value of a variable may be a password.
        if pattern.contains(['=', ' ', '\t']) {
            let (file, name) = (&place.file.name, shown_name(pattern));
            self.notes.push(format!("{file}: the entry {name} of the group {group} is not a host, and is not used"));
            return Ok(());
        }

        let Pattern { names, port } = expand(pattern)
            .map_err(|cause| place.error(cause).hint("write the hosts like node1, node[01:09] or node1:2222"))?;
        if let Some(port) = port {
            let port = Variable::new(Data::Text(port.to_string()), place.clone());
            variables.entry("ansible_port".into()).or_insert(port);
        }

        self.entries += names.len() as u64;
        self.host_values += (names.len() * variables.keys().map(|name| 1 + name.len() / 64).sum::<usize>()) as u64;
        // A host is usually in up to four groups.
        let checked = RANGE_HOSTS.check(self.entries / 4).and(RANGE_VALUES.check(self.host_values));
        checked.map_err(|exceeded| Error::beyond("the list of hosts", exceeded))?;

        for name in names {
            let host = self.hosts.entry(name.clone()).or_default();
            host.scopes.inline.extend(variables.clone());
            if host.groups.insert(group.to_owned()) {
                self.group(group).hosts.push(name);
            }
        }
        Ok(())
    }

    pub(super) fn has(&self, owner: Owner<'_>) -> bool {
        match owner {
            Owner::Host(name) => self.hosts.contains_key(name),
            Owner::Group(name) => {
                let is_implied = name == "all" || IMPLIED_PARENTS.iter().any(|(_, parent)| *parent == name);
                is_implied || self.groups.contains_key(name)
            }
        }
    }

    pub(super) fn scopes_mut(&mut self, owner: Owner<'_>) -> &mut Scopes {
        match owner {
            Owner::Group(name) => &mut self.group(name).scopes,
            Owner::Host(name) => &mut self.hosts.entry(name.to_owned()).or_default().scopes,
        }
    }

    pub(super) fn host_names(&self) -> impl Iterator<Item = &str> {
        self.hosts.keys().map(String::as_str)
    }

    /// The names of the groups that list hosts themselves.
    pub(super) fn group_names(&self) -> impl Iterator<Item = &str> {
        self.groups.iter().filter(|(_, group)| !group.hosts.is_empty()).map(|(name, _)| name.as_str())
    }

    /// The variables of all groups, and of these hosts.
    pub(super) fn scopes(&self, hosts: &BTreeSet<&str>) -> Vec<&Scope> {
        let of_hosts = hosts.iter().filter_map(|name| self.hosts.get(*name)).map(|host| &host.scopes);
        let all = self.groups.values().map(|group| &group.scopes).chain(of_hosts);
        all.flat_map(|scopes| [&scopes.inline, &scopes.of_files]).collect()
    }

    /// The hosts of these groups and of their children, each once, in the order of the file.
    pub(super) fn members<'a>(&'a self, names: &[&'a str]) -> Vec<&'a str> {
        let children = |name: &str| {
            self.groups.get(name).into_iter().flat_map(|group| &group.children).map(String::as_str).collect()
        };
        let groups = reachable(names.to_vec(), children).into_iter().filter_map(|name| self.groups.get(name));

        let mut listed = BTreeSet::new();
        groups.flat_map(|group| &group.hosts).map(String::as_str).filter(|name| listed.insert(*name)).collect()
    }

    /// For each group, the length of the longest way to it from `all`. A cycle adds nothing to it.
    pub(super) fn depths(&self) -> BTreeMap<&str, usize> {
        let names = || self.groups.iter().map(|(name, group)| (name.as_str(), group));
        let mut depths: BTreeMap<&str, usize> = names().map(|(name, _)| (name, usize::from(name != "all"))).collect();
        let mut open_parents: BTreeMap<&str, usize> =
            names().map(|(name, group)| (name, group.parents.len())).collect();
        let mut finished: Vec<_> = names().filter(|(_, group)| group.parents.is_empty()).collect();

        while let Some((name, group)) = finished.pop() {
            let below = depths.get(name).map_or(1, |depth| depth + 1);
            for child in &group.children {
                depths.entry(child).and_modify(|depth| *depth = below.max(*depth));
                if *open_parents.entry(child).and_modify(|count| *count -= 1).or_default() == 0 {
                    finished.extend(self.groups.get(child).map(|group| (child.as_str(), group)));
                }
            }
        }
        depths
    }

    /// The scopes of a host in Ansible's order of precedence, the strongest first.
    pub(super) fn layers(&self, host: &str, depths: &BTreeMap<&str, usize>) -> Vec<&Scope> {
        let Some(host) = self.hosts.get(host) else { return Vec::new() };
        let parents = |name: &str| {
            let written = self.groups.get(name).into_iter().flat_map(|group| &group.parents).map(String::as_str);
            let implied = IMPLIED_PARENTS.iter().filter(|(child, _)| *child == name).map(|(_, parent)| *parent);
            written.chain(implied).chain(["all"]).collect()
        };
        let names = reachable(host.groups.iter().map(String::as_str).collect(), parents);

        let mut groups: Vec<_> = names.into_iter().filter_map(|name| self.groups.get_key_value(name)).collect();
        groups.sort_by_key(|(name, group)| (depths.get(name.as_str()), priority(group), *name));
        let of_groups = || groups.iter().rev().map(|(_, group)| &group.scopes);

        let mut layers = vec![&host.scopes.of_files, &host.scopes.inline];
        layers.extend(of_groups().map(|scopes| &scopes.of_files));
        layers.extend(of_groups().map(|scopes| &scopes.inline));
        layers
    }
}

/// `ansible_group_priority`, which orders groups of the same depth.
fn priority(group: &Group) -> i64 {
    let Some(variable) = group.scopes.inline.get("ansible_group_priority") else { return 1 };
    let Data::Text(text) = &variable.data else { return 1 };

    text.parse().inspect(|_| variable.is_used.set(true)).unwrap_or(1)
}

/// These names and all that follow from them, each once, also when groups contain each other.
fn reachable<'a>(mut names: Vec<&'a str>, next: impl Fn(&str) -> Vec<&'a str>) -> Vec<&'a str> {
    let mut known: BTreeSet<&str> = names.iter().copied().collect();
    let mut done = 0;
    while let Some(name) = names.get(done) {
        let others = next(name);
        names.extend(others.into_iter().filter(|other| known.insert(other)));
        done += 1;
    }
    names
}
