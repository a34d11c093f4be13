//! The hosts of a Kubespray inventory.

use std::collections::BTreeSet;

use toml::{Table, Value};

use super::groups::{Groups, Variables};
use super::text::NewHost;
use crate::core::error::{Error, Result};

/// Each key of a login with its variables of Ansible. Passwords are never copied.
const LOGIN: [(&str, [&str; 2]); 4] = [
    ("ssh_address", ["ansible_host", "ansible_ssh_host"]),
    ("user", ["ansible_user", "ansible_ssh_user"]),
    ("port", ["ansible_port", "ansible_ssh_port"]),
    ("key_file", ["ansible_ssh_private_key_file", "ansible_private_key_file"]),
];

/// Reads an inventory in INI or YAML. The control planes come first.
///
/// Errors (`Invalid`): it cannot be parsed, has no control plane, or has a template in a variable of a login.
pub fn hosts_of_ansible(text: &str) -> Result<Vec<NewHost>> {
    let groups = Groups::read(text)?;
    let planes = groups.members(&["kube_control_plane", "kube-master"]);
    let workers = groups.members(&["kube_node", "kube-node"]);
    let etcd = groups.members(&["etcd"]);
    if planes.is_empty() {
        return Err(Error::invalid("the group kube_control_plane has no host")
            .hint("name the file of Kubespray's inventory, like inventory.ini or hosts.yaml"));
    }

    let is_stacked = BTreeSet::from_iter(&etcd) == BTreeSet::from_iter(&planes);
    let jump = groups.members(&["bastion"]).first().map(|name| bastion(name, &groups.variables(name))).transpose()?;

    let mut listed = BTreeSet::new();
    let mut hosts = Vec::new();
    for name in planes.iter().chain(&workers).chain(&etcd).filter(|name| listed.insert(**name)) {
        let role = match (planes.contains(name), workers.contains(name)) {
            (true, true) => "both",
            (true, false) => "control-plane",
            (false, true) => "worker",
            (false, false) => "etcd",
        };

        let mut host = host(name, &groups.variables(name))?;
        host.login.extend(jump.clone().map(|jump| ("jump".to_owned(), jump.into())));
        hosts.push(NewHost { role, has_external_etcd: !is_stacked && etcd.contains(name), ..host });
    }
    Ok(hosts)
}

fn host(name: &str, variables: &Variables) -> Result<NewHost> {
    let mut login = login(name, variables)?;
    let reached_at = login.get("ssh_address").and_then(Value::as_str).unwrap_or(name).to_owned();
    let address = variables.get("ip").unwrap_or(&reached_at).clone();

    login.remove("ssh_address");
    if reached_at != address {
        login.insert("ssh_address".into(), reached_at.into());
    }
    Ok(NewHost { name: name.to_lowercase(), address, login, ..NewHost::default() })
}

fn bastion(name: &str, variables: &Variables) -> Result<Table> {
    let mut jump = login(name, variables)?;
    let address = jump.remove("ssh_address").unwrap_or_else(|| name.into());
    jump.insert("address".into(), address);
    Ok(jump)
}

fn login(host: &str, variables: &Variables) -> Result<Table> {
    let mut login = Table::new();
    for (key, names) in LOGIN {
        let Some((name, text)) = names.iter().find_map(|name| variables.get_key_value(*name)) else { continue };
        if text.contains("{{") {
            return Err(
                Error::invalid(format!("{name} of {host} is a template")).hint("write its value in a copy of the file")
            );
        }

        let port = text.parse::<i64>().ok().filter(|_| key == "port");
        login.insert(key.into(), port.map_or_else(|| text.as_str().into(), Value::from));
    }
    Ok(login)
}
