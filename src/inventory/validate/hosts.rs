//! Validates hosts, pools, `[defaults]` and their SSH settings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path as FilePath;

use base64::Engine as _;

use super::syntax::{
    is_dns_name, is_env_name, is_label_key, is_label_value, is_login, is_node_address, is_pool_name, is_ssh_host,
    is_taint,
};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, Path, at, under};
use crate::inventory::{EtcdMode, Host, Inventory, Jumps, Node, Role, Sudo, SudoMethod};

/// The maximum length of a label's value.
const MAX_NODE_NAME: usize = 63;

/// Labels that kubeadm sets on control planes.
const ROLE_LABELS: [&str; 2] = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let mut names: BTreeMap<&str, usize> = BTreeMap::new();
    let mut addresses = BTreeMap::new();
    let mut reached = BTreeMap::new();
    let nodes = inventory.machines();
    for (index, (host, node)) in inventory.hosts.iter().zip(&nodes).enumerate() {
        let path = under(&at(["hosts"]), index);
        // An SSH gateway may select the host by the login name.
        let way = (&node.ssh.address, node.ssh.port, &node.ssh.user, &node.ssh.jumps);
        check_name(inventory, host, &path, found);
        if names.insert(&host.name, index).is_some() {
            found.push(Finding::error(
                under(&path, "name"),
                format!("there is a second host \"{}\"", shown(&host.name)),
                "node names are unique in a cluster: rename one of the two",
            ));
        }
        if let Some(first) = addresses.insert(host.address, &host.name) {
            found.push(Finding::error(
                under(&path, "address"),
                format!("{} is the address of host \"{}\" too", host.address, shown(first)),
                "give every host an address of its own",
            ));
        } else if let Some(first) = reached.insert(way, &host.name) {
            found.push(Finding::error(
                under(&path, "ssh_address"),
                format!("this host has the same SSH address and port as host \"{}\"", shown(first)),
                "give every host an ssh_address or a port of its own",
            ));
        }
        if !is_node_address(host.address) {
            found.push(Finding::error(
                under(&path, "address"),
                format!("{} cannot be the address of a node", host.address),
                "use the address by which the other nodes reach it",
            ));
        }
        if host.role == Role::Etcd {
            dedicated(inventory, host, &path, found);
        } else {
            check_taints(node, &path, found);
        }
        check_host(inventory, host, &path, found);
    }
    check_settings(inventory, found);
    control_planes(inventory, found);
}

/// Validates the name of a host. The API server accepts a DNS subdomain (RFC 1123) as the name of a node. The kubelet
/// writes the name into the label `kubernetes.io/hostname`, and the value of a label has at most 63 characters, so a
/// node with a longer name cannot register.
fn check_name(inventory: &Inventory, host: &Host, path: &Path, found: &mut Vec<Finding>) {
    let path = || under(path, "name");
    if !is_dns_name(&host.name) {
        found.push(Finding::error(
            path(),
            format!("\"{}\" is not a DNS name", shown(&host.name)),
            "use lower-case letters, digits and dashes, with dots between labels of at most 63 characters, like \"worker-1\" \
             or \"worker-1.example.internal\"",
        ));
    } else if host.role != Role::Etcd && host.name.len() > MAX_NODE_NAME {
        found.push(Finding::error(
            path(),
            format!("a node's name has at most {MAX_NODE_NAME} characters, this one has {}", host.name.len()),
            "shorten it: the kubelet puts the name into the label kubernetes.io/hostname, and the API server refuses a \
             longer value",
        ));
    }
    // Every node resolves the endpoint's name to itself, so no host can have that name.
    if inventory.endpoint.mode.is_on_every_node() && inventory.api_endpoint().host == host.name {
        found.push(Finding::error(
            path(),
            format!("\"{}\" is the name of the API endpoint too", shown(&host.name)),
            "give the host or [endpoint] another name: with mode \"haproxy\" /etc/hosts of every node resolves the endpoint's \
             name to that node itself",
        ));
    }
}

/// Kubernetes and kubectl refuse a node with two taints of the same key and effect (`validateNodeTaints`).
fn check_taints(node: &Node, path: &Path, found: &mut Vec<Finding>) {
    let mut known: BTreeMap<(&str, &str), &str> = BTreeMap::new();
    for taint in node.taints.iter().filter(|t| is_taint(t)) {
        if let Some(first) = key_and_effect(taint).and_then(|same| known.insert(same, taint)) {
            found.push(Finding::error(
                under(path, "taints"),
                format!("host \"{}\" gets both taints \"{}\" and \"{}\"", shown(&node.name), shown(first), shown(taint)),
                "remove one: a node has one taint of a key and effect, and those of [defaults], pool and host are added up",
            ));
        }
    }
}

/// The key and the effect of a taint, which identify it on a node.
fn key_and_effect(taint: &str) -> Option<(&str, &str)> {
    let (what, effect) = taint.rsplit_once(':')?;
    Some((what.split_once('=').map_or(what, |(key, _)| key), effect))
}

/// Validates a host that runs only etcd.
fn dedicated(inventory: &Inventory, host: &Host, path: &Path, found: &mut Vec<Finding>) {
    if !inventory.etcd.runs_on(&host.name) {
        found.push(Finding::error(
            under(path, "role"),
            format!("\"{}\" is for etcd alone, and [etcd] does not name it", shown(&host.name)),
            "set mode = \"external\" in [etcd] and put the host into its `hosts`, or give it another role",
        ));
    }
    let set = [("labels", !host.labels.is_empty()), ("taints", !host.taints.is_empty())];
    for (key, _) in set.into_iter().filter(|(_, set)| *set) {
        found.push(Finding::warning(
            under(path, key),
            format!("`{key}` has no effect on a host that is not a node of the cluster"),
            "remove it",
        ));
    }
    if inventory.registry.is_served_by(&host.name) {
        found.push(Finding::error(
            under(path, "role"),
            format!("\"{}\" is for etcd alone, and [registry] names it", shown(&host.name)),
            "let nodes of the cluster serve images",
        ));
    }
}

fn control_planes(inventory: &Inventory, found: &mut Vec<Finding>) {
    let count = inventory.hosts.iter().filter(|h| h.role.is_control_plane()).count();
    if count == 0 {
        found.push(Finding::error(
            at(["hosts"]),
            "no host is a control plane",
            "give one host, or better three, role = \"control-plane\" (or \"both\")",
        ));
    } else if count % 2 == 0 && inventory.etcd.mode == EtcdMode::Stacked {
        found.push(Finding::warning(
            at(["hosts"]),
            format!("{count} control planes are an even number"),
            super::etcd::majority(count),
        ));
    }
}

fn check_host(inventory: &Inventory, host: &Host, path: &Path, found: &mut Vec<Finding>) {
    if let Some(pool) = host.pool.as_deref().filter(|p| !inventory.pools.contains_key(*p)) {
        let known: Vec<&str> = inventory.pools.keys().map(String::as_str).collect();
        let help =
            if known.is_empty() { "none is defined".into() } else { format!("defined are {}", known.join(", ")) };
        found.push(Finding::error(
            under(path, "pool"),
            format!("there is no pool \"{}\"", shown(pool)),
            format!("add a table [pools.{}]; {help}", shown(pool)),
        ));
    }
    if let Some(key) = &host.host_key {
        check_host_key(under(path, "host_key"), key, found);
    }
    check_ssh_host(under(path, "ssh_address"), host.ssh_address.as_deref(), found);
    let settings = Settings {
        port: host.port,
        user: host.user.as_deref(),
        sudo: host.sudo.as_ref(),
        jump: host.jump.as_ref(),
        key_passphrase_env: None,
        password: (host.password_env.as_deref(), host.password_file.as_deref(), host.password_prompt),
        labels: &host.labels,
        place: [("zone", host.zone.as_deref()), ("rack", host.rack.as_deref())],
        taints: &host.taints,
    };
    settings.check(path, found);
}

fn check_settings(inventory: &Inventory, found: &mut Vec<Finding>) {
    let used: BTreeSet<&str> = inventory.hosts.iter().filter_map(|h| h.pool.as_deref()).collect();
    let pools = inventory.pools.iter().map(|(name, settings)| (under(&at(["pools"]), name), settings));
    for (path, settings) in pools.chain([(at(["defaults"]), &inventory.defaults)]) {
        let settings = Settings {
            port: settings.port,
            user: settings.user.as_deref(),
            sudo: settings.sudo.as_ref(),
            jump: settings.jump.as_ref(),
            key_passphrase_env: settings.key_passphrase_env.as_deref(),
            password: (settings.password_env.as_deref(), settings.password_file.as_deref(), settings.password_prompt),
            labels: &settings.labels,
            place: [("zone", settings.zone.as_deref()), ("rack", settings.rack.as_deref())],
            taints: &settings.taints,
        };
        settings.check(&path, found);
    }
    for name in inventory.pools.keys().filter(|p| !is_pool_name(p)) {
        let mut finding = Finding::error(
            under(&at(["pools"]), name),
            format!("\"{}\" is not a name of a pool", shown(name)),
            "use 1 to 63 characters, without blanks at the ends, like \"workers\"",
        );
        finding.on_key = true;
        found.push(finding);
    }
    for name in inventory.pools.keys().filter(|p| !used.contains(p.as_str())) {
        found.push(Finding::warning(
            under(&at(["pools"]), name),
            format!("no host is in pool \"{}\"", shown(name)),
            "name it in a host (pool = \"...\"), or remove it",
        ));
    }
}

/// The environment variable, the file, and whether `provision` prompts for the password.
type Password<'a> = (Option<&'a str>, Option<&'a FilePath>, Option<bool>);

// The settings that hosts, pools and defaults have in common.
struct Settings<'a> {
    port: Option<u16>,
    user: Option<&'a str>,
    sudo: Option<&'a Sudo>,
    jump: Option<&'a Jumps>,
    key_passphrase_env: Option<&'a str>,
    password: Password<'a>,
    labels: &'a BTreeMap<String, String>,
    /// The keys whose values become labels.
    place: [(&'static str, Option<&'a str>); 2],
    taints: &'a [String],
}

impl Settings<'_> {
    fn check(&self, path: &Path, found: &mut Vec<Finding>) {
        check_port(under(path, "port"), self.port, found);
        check_user(under(path, "user"), self.user, found);
        if let Some(sudo) = self.sudo {
            check_sudo(&under(path, "sudo"), sudo, found);
        }
        check_password(path, self.password, found);
        for (index, jump) in self.jump.into_iter().flat_map(|j| &j.0).enumerate() {
            let path = under(&under(path, "jump"), index);
            let password = (jump.password_env.as_deref(), jump.password_file.as_deref(), jump.password_prompt);
            check_password(&path, password, found);
            check_ssh_host(under(&path, "address"), Some(&jump.address), found);
            check_port(under(&path, "port"), jump.port, found);
            check_user(under(&path, "user"), jump.user.as_deref(), found);
            if let Some(key) = &jump.host_key {
                check_host_key(under(&path, "host_key"), key, found);
            }
        }
        check_env(under(path, "key_passphrase_env"), self.key_passphrase_env, found);
        for (key, value) in self.labels {
            let at_key = under(&under(path, "labels"), key);
            if !is_label_key(key) {
                let message = format!("\"{}\" is not a label's key", shown(key));
                let mut finding = Finding::error(
                    at_key,
                    message,
                    "write it as \"name\" or \"prefix.example/name\", of letters, digits, -, _ and .",
                );
                finding.on_key = true;
                found.push(finding);
            } else if ROLE_LABELS.contains(&key.as_str()) {
                let message = format!("\"{key}\" is kubeadm's own label of a control plane");
                let mut finding = Finding::error(at_key, message, "set the host's role instead");
                finding.on_key = true;
                found.push(finding);
            } else {
                check_label_value(at_key, value, found);
            }
        }
        for (key, value) in self.place {
            check_label_value(under(path, key), value.unwrap_or_default(), found);
        }
        for (index, taint) in self.taints.iter().enumerate().filter(|(_, t)| !is_taint(t)) {
            found.push(Finding::error(
                under(&under(path, "taints"), index),
                format!("\"{}\" is not a taint", shown(taint)),
                "write it as \"key=value:Effect\" or \"key:Effect\"; the effect is NoSchedule, PreferNoSchedule or \
                 NoExecute",
            ));
        }
    }
}

fn check_label_value(path: Path, value: &str, found: &mut Vec<Finding>) {
    if !is_label_value(value) {
        found.push(Finding::error(
            path,
            format!("\"{}\" is not a label's value", shown(value)),
            "use at most 63 letters, digits, -, _ and ., with a letter or digit at both ends",
        ));
    }
}

/// Checks that only one source of a password is set, and that `password_env` is a name and not a password.
fn check_password(path: &Path, (env, file, prompt): Password<'_>, found: &mut Vec<Finding>) {
    check_env(under(path, "password_env"), env, found);
    let set =
        [("password_env", env.is_some()), ("password_file", file.is_some()), ("password_prompt", prompt == Some(true))];
    let mut set = set.into_iter().filter(|(_, set)| *set).map(|(key, _)| key);
    if let Some((first, second)) = set.next().zip(set.next()) {
        found.push(Finding::error(
            under(path, second),
            format!("`{first}` and `{second}` both name the password of the SSH login"),
            "remove one of the two",
        ));
    }
}

fn check_port(path: Path, port: Option<u16>, found: &mut Vec<Finding>) {
    if port == Some(0) {
        found.push(Finding::error(path, "0 is not a port", "use 1 to 65535, or remove the key to use 22"));
    }
}

fn check_user(path: Path, user: Option<&str>, found: &mut Vec<Finding>) {
    if let Some(user) = user.filter(|u| !is_login(u)) {
        found.push(Finding::error(
            path,
            format!("\"{}\" is not a login name", shown(user)),
            "write the name alone, like \"admin\", without blanks and quotes",
        ));
    }
}

fn check_ssh_host(path: Path, host: Option<&str>, found: &mut Vec<Finding>) {
    if let Some(host) = host.filter(|h| !is_ssh_host(h)) {
        found.push(Finding::error(
            path,
            format!("\"{}\" is neither a host name nor an address", shown(host)),
            "write the name or the address alone; the port and the user have keys of their own",
        ));
    }
}

fn check_env(path: Path, name: Option<&str>, found: &mut Vec<Finding>) {
    if let Some(name) = name.filter(|n| !is_env_name(n)) {
        // The text may be the password itself, so the message does not repeat it, and it is printed as asterisks.
        let mut finding = Finding::error(
            path,
            format!("these {} characters are not a name of an environment variable", name.chars().count()),
            "name the variable, like \"PROVISION_SUDO_PASSWORD\"; its value stays out of the inventory",
        );
        finding.secret = true;
        finding.on_key = true;
        found.push(finding);
    }
}

fn check_sudo(path: &Path, sudo: &Sudo, found: &mut Vec<Finding>) {
    let (needed, example) = match sudo.method {
        SudoMethod::Env => (Some("env"), "env = \"PROVISION_SUDO_PASSWORD\""),
        SudoMethod::File => (Some("file"), "file = \"/run/secrets/sudo\""),
        SudoMethod::None | SudoMethod::Passwordless | SudoMethod::Prompt => (None, ""),
    };
    for (name, set) in [("env", sudo.env.is_some()), ("file", sudo.file.is_some())] {
        if needed == Some(name) && !set {
            found.push(Finding::error(
                under(path, name),
                format!("sudo method \"{name}\" needs `{name}`"),
                format!("add {example}: where the password is, not the password"),
            ));
        } else if needed != Some(name) && set {
            found.push(Finding::warning(
                under(path, name),
                format!("`{name}` has no effect with this sudo method"),
                format!("set method = \"{name}\", or remove it"),
            ));
        }
    }
    check_env(under(path, "env"), sudo.env.as_deref(), found);
}

fn check_host_key(path: Path, key: &str, found: &mut Vec<Finding>) {
    if !is_public_key(key) {
        found.push(Finding::error(
            path,
            "this is not an SSH public key",
            "write the type and the key, like \"ssh-ed25519 AAAA...\", as `ssh-keyscan` or /etc/ssh/ssh_host_*.pub on \
             the host have it",
        ));
    }
}

/// Whether `text` is a key as in a .pub file: a type, and a base64 blob that begins with the name of that type and
/// contains only complete fields, each preceded by its length (RFC 4253, 6.6).
fn is_public_key(text: &str) -> bool {
    let mut words = text.split_whitespace();
    let (Some(kind), Some(body)) = (words.next(), words.next()) else {
        return false;
    };
    let blob = base64::engine::general_purpose::STANDARD.decode(body).unwrap_or_default();
    let Some((name, fields)) = field(&blob) else {
        return false;
    };
    let mut rest = fields;
    while let Some((_, after)) = field(rest) {
        rest = after;
    }
    name == kind.as_bytes() && fields.len() > 16 && rest.is_empty()
}

/// The first field of a blob and the bytes after it. `None` when the blob ends before the field does.
fn field(blob: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = blob.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::parse;

    #[test]
    fn hosts_behind_one_ssh_gateway_need_different_login_names() {
        let host = |n: u8, user: &str| {
            format!(
                "[[hosts]]\nname = \"h{n}\"\naddress = \"192.0.2.{n}\"\nrole = \"both\"\nssh_address = \"psmp.example\"\n\
                 user = \"{user}\"\n"
            )
        };
        let inventory = |second: &str| {
            let hosts = host(1, "ops@root@192.0.2.1") + &host(2, second);
            format!("[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n{hosts}")
        };
        let errors = parse(&inventory("ops@root@192.0.2.2")).err();
        assert!(errors.is_none(), "{errors:?}");
        let same = parse(&inventory("ops@root@192.0.2.1")).err().unwrap_or_default();
        assert!(same.iter().any(|d| d.message.contains("has the same SSH address")), "{same:?}");
    }

    #[test]
    fn truncated_host_key_is_refused() {
        let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJdD7y3aLq454yWBdwLWbieU1ebz9/cu7/QEXn9OIeZJ";
        assert!(is_public_key(key) && is_public_key(&format!("{key} cp-1")));
        // Four base64 characters are three bytes, so the truncated key is still valid base64.
        for cut in [4, 8, 16] {
            let short = key.get(..key.len() - cut).unwrap_or_default();
            assert!(!is_public_key(short), "{short}");
        }
        assert!(!is_public_key(&format!("{key}AAAA")), "bytes after the last field");
    }
}
