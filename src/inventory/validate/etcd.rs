//! Validates `[etcd]` for its mode.

use super::syntax::{is_base_url, is_node_path};
use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::nodes::host::Role;
use crate::inventory::{EtcdMode, Inventory};

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let etcd = &inventory.etcd;
    let files = [("ca_file", &etcd.ca_file), ("cert_file", &etcd.cert_file), ("key_file", &etcd.key_file)];
    if etcd.mode == EtcdMode::Stacked {
        let set = files.iter().filter(|(_, file)| file.is_some()).map(|(name, _)| *name);
        let lists = [("endpoints", &etcd.endpoints), ("hosts", &etcd.hosts)];
        let lists = lists.into_iter().filter(|(_, list)| !list.is_empty()).map(|(name, _)| name);
        for name in set.chain(lists) {
            found.push(Finding::warning(
                at(["etcd", name]),
                format!("`{name}` has no effect with a stacked etcd"),
                "set mode = \"external\", or remove it",
            ));
        }
        return;
    }
    if !etcd.hosts.is_empty() {
        built(inventory, found);
        let set = files.iter().filter(|(_, file)| file.is_some()).map(|(name, _)| *name);
        for name in set.chain((!etcd.endpoints.is_empty()).then_some("endpoints")) {
            found.push(Finding::error(
                at(["etcd", name]),
                format!("`{name}` is for an etcd that other people operate, and `hosts` for one that provision builds"),
                "remove one of the two",
            ));
        }
        return;
    }
    if etcd.endpoints.is_empty() {
        found.push(Finding::error(
            at(["etcd", "endpoints"]),
            "an external etcd needs its `endpoints`, or the `hosts` it is to be built on",
            "add endpoints = [\"https://192.168.10.21:2379\"], or hosts = [\"NAME\", \"NAME\", \"NAME\"]",
        ));
    }
    for (index, url) in etcd.endpoints.iter().enumerate() {
        // TLS is required, because etcd contains every secret of the cluster. Without TLS the client certificate has no
        // effect.
        let rest = url.strip_prefix("https://");
        if rest.is_none_or(|r| r.contains('/')) || !is_base_url(url) {
            found.push(Finding::error(
                under(&at(["etcd", "endpoints"]), index),
                format!("\"{}\" is not a client URL of etcd", shown(url)),
                "write it like \"https://192.168.10.21:2379\"",
            ));
        }
    }
    for (name, file) in files {
        match file.as_deref() {
            None => found.push(Finding::error(
                at(["etcd", name]),
                format!("an external etcd needs `{name}`"),
                format!("add {name} = \"/etc/kubernetes/etcd/...\": a path on every control plane"),
            )),
            Some(path) if !path.starts_with('/') => found.push(Finding::error(
                at(["etcd", name]),
                format!("\"{}\" is not an absolute path", shown(path)),
                "it is a path on every control plane, like \"/etc/kubernetes/etcd/ca.crt\"",
            )),
            Some(path) if !is_node_path(path) => found.push(Finding::error(
                at(["etcd", name]),
                format!("\"{}\" is not a path that components accept", shown(path)),
                "use a path without blanks, quotes and \"..\", like \"/etc/kubernetes/etcd/ca.crt\"",
            )),
            Some(_) => {}
        }
    }
}

/// Validates the hosts of an external etcd that `provision` builds.
fn built(inventory: &Inventory, found: &mut Vec<Finding>) {
    let etcd = &inventory.etcd;
    for (index, name) in etcd.hosts.iter().enumerate() {
        let place = under(&at(["etcd", "hosts"]), index);
        let host = inventory.hosts.iter().find(|h| h.name == *name);
        match host.map(|h| h.role) {
            None => found.push(Finding::error(
                place,
                format!("there is no host \"{}\"", shown(name)),
                "name hosts of this inventory: of role \"etcd\", or control planes",
            )),
            Some(Role::Worker) => found.push(Finding::error(
                place,
                format!(
                    "\"{}\" is a worker: a process that escapes from a pod there can read every secret of the cluster",
                    shown(name)
                ),
                "give the host role = \"etcd\", or name a control plane",
            )),
            Some(_) if etcd.hosts.iter().take(index).any(|n| n == name) => {
                found.push(Finding::error(place, format!("\"{}\" is listed twice", shown(name)), "remove one"));
            }
            Some(_) => {}
        }
    }
    let count = etcd.hosts.len();
    if count.is_multiple_of(2) {
        found.push(Finding::warning(
            at(["etcd", "hosts"]),
            format!("{count} members of etcd are an even number"),
            majority(count),
        ));
    }
}

/// Explains that an even number of members tolerates no more failures than one member less.
pub(super) fn majority(count: usize) -> String {
    let (less, more) = (count - 1, count + 1);
    format!(
        "etcd needs a majority: a cluster of {count} tolerates as many failures as a cluster of {less}; use {less} or {more}, except during `node replace`"
    )
}
