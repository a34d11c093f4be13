//! Converts the groups and variables of Kubespray to hosts and networks.

use std::collections::BTreeSet;
use std::path::Path;

use toml::{Table, Value};

use super::data::Data;
use super::groups::Groups;
use super::login::Logins;
use super::place::shown_name;
use super::unused::Unused;
use super::variables::Variables;
use crate::core::error::{Error, Result};
use crate::core::limits::{INHERITED_VALUES, Sum};
use crate::core::ranges::compress;
use crate::inventory::starter::text::NewHost;

/// What an Ansible inventory contributes to a new inventory.
#[derive(Default)]
pub struct Converted {
    /// The control planes come first.
    pub hosts: Vec<NewHost>,
    /// The keys of `[network]`.
    pub network: Table,
    /// The value of `kube_version`.
    pub version: Option<String>,
    /// Sentences about what was changed or not used.
    pub notes: Vec<String>,
    /// A comment that lists the variables which are not converted.
    pub comment: String,
}

/// The hosts of the cluster by what they run.
struct Layout<'a> {
    control_planes: BTreeSet<&'a str>,
    workers: BTreeSet<&'a str>,
    etcd: BTreeSet<&'a str>,
    /// The workers that become control planes because they run etcd.
    promoted: Vec<&'a str>,
    /// All hosts, each once, with the control planes first.
    order: Vec<&'a str>,
}

impl<'a> Layout<'a> {
    fn of(groups: &'a Groups) -> Result<Self> {
        let planes = groups.members(&["kube_control_plane", "kube-master"]);
        let workers = groups.members(&["kube_node", "kube-node"]);
        let etcd = groups.members(&["etcd"]);
        if planes.is_empty() {
            return Err(Error::invalid("the group kube_control_plane has no host").hint(
                "name the file of Kubespray's inventory, like inventory.ini or hosts.yaml, or add that group to it",
            ));
        }

        let mut layout = Self {
            control_planes: planes.iter().copied().collect(),
            workers: workers.iter().copied().collect(),
            etcd: etcd.iter().copied().collect(),
            promoted: etcd.clone(),
            order: Vec::new(),
        };

        // An inventory has no etcd on a worker. Without that member, etcd would tolerate fewer failures.
        layout.promoted.retain(|name| layout.workers.contains(name) && !layout.control_planes.contains(name));
        layout.control_planes.extend(&layout.promoted);

        let mut listed = BTreeSet::new();
        layout.order = [planes, layout.promoted.clone(), workers, etcd].concat();
        layout.order.retain(|name| listed.insert(*name));
        Ok(layout)
    }

    fn role(&self, name: &str) -> &'static str {
        match (self.control_planes.contains(name), self.workers.contains(name)) {
            (true, true) => "both",
            (true, false) => "control-plane",
            (false, true) => "worker",
            (false, false) => "etcd",
        }
    }

    fn notes(&self) -> Option<String> {
        if self.etcd.is_empty() {
            return Some("the group etcd has no host, so etcd runs on the control planes".into());
        }

        (!self.promoted.is_empty()).then(|| {
            format!(
                "provision runs no etcd on a worker, so these members become control planes (role = \"both\"): {}",
                self.promoted.join(", ")
            )
        })
    }
}

pub(super) fn convert(groups: &Groups, options: &Table, working_dir: &Path) -> Result<Converted> {
    let layout = Layout::of(groups)?;
    let is_stacked = layout.etcd == layout.control_planes;
    let depths = groups.depths();
    let variables_of = |host| Variables { host, layers: groups.layers(host, &depths) };

    // Kubespray jumps through a host named bastion, whether or not a group has that name.
    let bastion = groups.host_names().find(|name| *name == "bastion").or(groups.members(&["bastion"]).first().copied());
    let mut jump = None;

    let mut logins = Logins::new(options, working_dir);
    let mut hosts = Vec::new();
    let mut without_ip = Vec::new();
    let size = Sum::new(INHERITED_VALUES);
    for &name in &layout.order {
        let variables = variables_of(name);
        let mut settings = logins.of_host(&variables)?;

        if let Some(bastion) = bastion.filter(|bastion| *bastion != name && !settings.contains_key("jump")) {
            let table = jump.take().map_or_else(|| logins.of_bastion(&variables_of(bastion)), Ok)?;
            settings.insert("jump".into(), jump.insert(table).clone().into());
        }
        if layout.role(name) != "etcd" {
            settings.extend(labels(&variables).map(|labels| ("labels".to_owned(), labels.into())));
            settings.extend(taints(&variables).map(|taints| ("taints".to_owned(), taints.into())));
        }

        let node_address = node_address(&variables);
        without_ip.extend(node_address.is_none().then_some(name));
        let address = address(name, node_address, &mut settings);

        let added = size.add(variables.layers.len() + settings.to_string().len() / 64);
        added.map_err(|exceeded| Error::beyond("the variables of the hosts", exceeded))?;

        let has_external_etcd = !is_stacked && layout.etcd.contains(name);
        hosts.push(NewHost { name: node_name(name), address, role: layout.role(name), has_external_etcd, settings });
    }

    let network = layout.order.first().map(|first| network(&variables_of(first))).unwrap_or_default();
    let version = layout.order.first().map(|first| variables_of(first));
    let version = version.and_then(|variables| variables.text(&variables.get("kube_version")?.data));
    let used_hosts: BTreeSet<&str> = layout.order.iter().copied().chain(jump.and(bastion)).collect();
    let unused = Unused::of(groups, &used_hosts);

    let mut notes = groups.notes.clone();
    notes.extend(layout.notes());
    notes.extend(notes_on_names(groups, &layout, &used_hosts));
    notes.extend(notes_on_defaults(&hosts, &without_ip));
    notes.extend(logins.notes().chain(unused.notes()));
    Ok(Converted { hosts, network, version, notes, comment: unused.comment() })
}

/// The name in lower case, with a dash for each character that the name of a node cannot have.
fn node_name(name: &str) -> String {
    name.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-")
}

/// The address of the node, if a variable has it.
fn node_address(variables: &Variables<'_>) -> Option<String> {
    let ip = variables.use_text("ip", Some);
    let access_ip = variables.use_text("access_ip", |text| ip.as_ref().is_none_or(|ip| *ip == text).then_some(text));
    ip.or(access_ip)
}

/// Returns `address`, and keeps `ssh_address` only where it is needed.
fn address(name: &str, node_address: Option<String>, settings: &mut Table) -> String {
    let ssh_address = settings.remove("ssh_address");
    let ssh_address = ssh_address.as_ref().and_then(Value::as_str).unwrap_or(name);
    let address = node_address.unwrap_or_else(|| ssh_address.to_lowercase());

    // Without the key, `ssh_config` would be searched for the name of the node.
    if ssh_address != address || settings.contains_key("ssh_config") {
        settings.insert("ssh_address".into(), ssh_address.into());
    }
    address
}

fn labels(variables: &Variables<'_>) -> Option<Table> {
    let Data::Map(entries) = &variables.get("node_labels")?.data else { return None };
    let labels: Table =
        entries.iter().filter_map(|entry| Some((entry.key.clone(), variables.text(&entry.value)?.into()))).collect();

    if labels.len() == entries.len() {
        variables.mark_used("node_labels");
    }
    (!labels.is_empty()).then_some(labels)
}

fn taints(variables: &Variables<'_>) -> Option<Vec<String>> {
    let Data::List(items) = &variables.get("node_taints")?.data else { return None };
    let taints: Vec<String> = items.iter().filter_map(|item| variables.text(item)).collect();

    if taints.len() == items.len() {
        variables.mark_used("node_taints");
    }
    (!taints.is_empty()).then_some(taints)
}

/// The keys of `[network]`, from the variables of the first control plane.
fn network(variables: &Variables<'_>) -> Table {
    let list = |text: String| Some(Value::from(vec![text]));
    let number = |text: String| text.parse::<i64>().ok().map(Value::from);
    // Kubespray's default for the domain is the name of the cluster.
    let domain = if variables.get("dns_domain").is_some() { "dns_domain" } else { "cluster_name" };

    let keys = [
        ("pods", variables.use_text("kube_pods_subnet", list)),
        ("services", variables.use_text("kube_service_addresses", list)),
        ("node_prefix", variables.use_text("kube_network_node_prefix", number)),
        ("domain", variables.use_text(domain, |text| Some(text.into()))),
    ];
    keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

fn notes_on_names(groups: &Groups, layout: &Layout<'_>, used_hosts: &BTreeSet<&str>) -> Vec<String> {
    let mut notes = Vec::new();

    let renamed = layout.order.iter().filter(|name| node_name(name) != **name);
    let renamed: Vec<String> = renamed.map(|name| format!("{name} to {}", node_name(name))).collect();
    if !renamed.is_empty() {
        notes.push(format!("the name of a node is a DNS name, so these hosts are renamed: {}", renamed.join(", ")));
    }

    let others: Vec<&str> = groups.host_names().filter(|name| !used_hosts.contains(name)).map(shown_name).collect();
    if !others.is_empty() {
        let others = others.join(", ");
        notes.push(format!("these hosts are not in kube_control_plane, kube_node or etcd, and are not used: {others}"));
    }
    notes
}

/// Names the defaults that differ from those of Ansible and Kubespray.
fn notes_on_defaults(hosts: &[NewHost], without_ip: &[&str]) -> Vec<String> {
    let mut notes = Vec::new();
    if !without_ip.is_empty() {
        let names = compress(without_ip.iter().copied());
        notes.push(format!("without `ip`, the address for SSH is also the `address` at which nodes reach {names}"));
    }

    let has_user = |host: &NewHost| host.settings.contains_key("user") || host.settings.contains_key("ssh_config");
    let names = compress(hosts.iter().filter(|host| !has_user(host)).map(|host| host.name.as_str()));
    if !names.is_empty() {
        notes.push(format!("without ansible_user, provision logs in to {names} as root; set `user` in [defaults]"));
    }
    notes
}
