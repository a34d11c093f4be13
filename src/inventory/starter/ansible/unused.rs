//! Names the variables and the groups that the new inventory does not use.

use std::collections::{BTreeMap, BTreeSet};

use super::groups::Groups;
use super::place::shown_name;
use crate::core::escape::comment;

/// The groups that have a meaning in the new inventory, or that Kubespray derives from those.
const KNOWN_GROUPS: [&str; 10] = [
    "all",
    "ungrouped",
    "bastion",
    "etcd",
    "k8s-cluster",
    "k8s_cluster",
    "kube-master",
    "kube-node",
    "kube_control_plane",
    "kube_node",
];

const FOR_SSH: &str = "for other options of ssh, set `ssh_config` or `jump` in [defaults]";

/// Variables without which the cluster differs much, or no host is reached, with what replaces them.
const REPLACEMENTS: [(&str, &str); 13] = [
    ("access_ip", "nodes reach a host at its `address`"),
    ("ansible_become_method", "provision needs root or sudo"),
    ("ansible_connection", "provision reaches every host by SSH"),
    ("ansible_ssh_args", FOR_SSH),
    ("ansible_ssh_common_args", FOR_SSH),
    ("ansible_ssh_extra_args", FOR_SSH),
    ("ip", "check the `address` of each host"),
    ("ip6", "for dual stack, set `second_address` of each host and add IPv6 networks to [network]"),
    ("kube_network_plugin", "select the pod network with `cni` in [platform]"),
    ("kube_version", "`version` in [cluster] selects the version of Kubernetes"),
    ("loadbalancer_apiserver", "for that load balancer, set mode = \"external\", `host` and `port` in [endpoint]"),
    ("node_labels", "set `labels` of the hosts"),
    ("node_taints", "set `taints` of the hosts"),
];

/// The most columns of a comment.
const WIDTH: usize = 120;

pub(super) struct Unused<'a> {
    /// The names of variables by their file, for the files of hosts.
    inline: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The same for `group_vars` and `host_vars`, where Kubespray's sample alone has more than a hundred.
    of_files: BTreeMap<&'a str, BTreeSet<&'a str>>,
    groups: Vec<&'a str>,
}

impl<'a> Unused<'a> {
    /// `hosts` are the converted hosts. The others are named themselves, which includes their variables.
    pub(super) fn of(groups: &'a Groups, hosts: &BTreeSet<&str>) -> Self {
        let other_groups = groups.group_names().filter(|name| !KNOWN_GROUPS.contains(name)).collect();
        let mut unused = Self { inline: BTreeMap::new(), of_files: BTreeMap::new(), groups: other_groups };

        for (name, variable) in groups.scopes(hosts).into_iter().flatten().filter(|(_, own)| !own.is_used.get()) {
            let file = &variable.place.file;
            let by_file = if file.has_only_variables { &mut unused.of_files } else { &mut unused.inline };
            by_file.entry(&file.name).or_default().insert(shown_name(name));
        }
        unused
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.groups.is_empty() {
            notes.push(format!("these groups do not become pools: {}", self.groups.join(", ")));
        }
        for (file, names) in &self.inline {
            let names = Vec::from_iter(names.iter().copied()).join(", ");
            notes.push(format!("these variables of {file} are not converted, or only in part: {names}"));
        }

        let count: usize = self.of_files.values().map(BTreeSet::len).sum();
        if count > 0 {
            notes.push(format!(
                "the end of the inventory lists what is not converted from group_vars and host_vars ({count} in all)"
            ));
        }

        for (name, replacement) in REPLACEMENTS {
            if self.inline.values().chain(self.of_files.values()).any(|names| names.contains(name)) {
                notes.push(format!("instead of {name}: {replacement}"));
            }
        }
        notes
    }

    /// The comment for the end of the new inventory. It has names, and never a value.
    pub(super) fn comment(&self) -> String {
        if self.inline.is_empty() && self.of_files.is_empty() {
            return String::new();
        }

        let mut text = "\n# These variables of Ansible are not converted, or only in part. \"Move from Kubespray\" in the manual has the\n\
                        # keys that replace them.\n"
            .to_owned();
        for (file, names) in self.inline.iter().chain(&self.of_files) {
            let mut line = format!("# {}:", comment(file));
            for name in names {
                if line.len() + 1 + name.len() > WIDTH {
                    text += &format!("{line}\n");
                    line = "#  ".into();
                }
                line += &format!(" {name}");
            }
            text += &format!("{line}\n");
        }
        text
    }
}
