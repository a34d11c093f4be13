//! Prints the removed nodes, and what the user still has to do.

use std::path::Path;

use serde_json::json;

use crate::inventory::Inventory;
use crate::ops::Fate;
use crate::report::Format;

/// `path` is the file of the inventory.
pub(super) fn print(path: &Path, inv: &Inventory, removed: &[(String, Fate)], joined: Option<&str>, format: Format) {
    let text = crate::inventory::read(path).unwrap_or_default();
    if format == Format::Json {
        let of = |(name, host): &(String, Fate)| json!({ "name": name, "host": host, "line": line_of(&text, name) });
        let removed: Vec<_> = removed.iter().map(of).collect();
        println!("{:#}", json!({ "cluster": inv.cluster.name, "removed": removed, "joined": joined }));
        return;
    }
    for (name, fate) in removed {
        println!("{name} is removed from cluster {}; {}", inv.cluster.name, words(*fate));
        if *fate != Fate::NotInInventory {
            let elsewhere = || " (`provision inventory` shows its range or file)".to_owned();
            let line = line_of(&text, name).map_or_else(elsewhere, |n| format!(":{n}"));
            let lists = [("etcd", &inv.etcd.hosts), ("registry", &inv.registry.hosts)].into_iter();
            let lists = lists.filter(|(_, hosts)| hosts.contains(name));
            let lists = lists.map(|(table, _)| format!(", and from [{table}] hosts")).collect::<Vec<_>>().concat();
            let path = path.display();
            println!("  remove its [[hosts]] from {path}{line}{lists}: `provision apply` would join it again");
        }
    }
    if names_removed_node(inv, removed) {
        println!("a kubeconfig may name a removed control plane: `provision kubeconfig` writes a new one");
    }
}

/// Whether a kubeconfig may name one of these nodes. A host that the inventory lacks may have been a control plane.
fn names_removed_node(inv: &Inventory, removed: &[(String, Fate)]) -> bool {
    let is_worker = |name: &String| inv.hosts.iter().any(|host| host.name == *name && !host.role.is_control_plane());
    inv.endpoint.mode.is_on_every_node() && !removed.iter().all(|(name, _)| is_worker(name))
}

fn words(fate: Fate) -> &'static str {
    match fate {
        Fate::Reset => "its host is reset",
        Fate::Unreachable => {
            "its host does not answer and is not reset: wipe it before you start it, or its kubelet registers again"
        }
        Fate::NotInInventory => {
            "its host is not in the inventory and is not reset: wipe it, or its kubelet registers again"
        }
    }
}

/// The number of the line, from 1, on which the `[[hosts]]` with this name starts.
fn line_of(text: &str, name: &str) -> Option<usize> {
    let wanted = format!("\"{name}\"");
    let mut begins = None;
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.starts_with('[') {
            begins = (line == "[[hosts]]").then_some(number + 1);
        }
        if let (Some(begins), Some((key, value))) = (begins, line.split_once('='))
            && key.trim() == "name"
            && value.trim().starts_with(&wanted)
        {
            return Some(begins);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_control_plane_behind_an_endpoint_on_the_nodes_outdates_a_kubeconfig() {
        let outdates = |endpoint: &str, name: &str| {
            let text = format!(
                "[cluster]\nname = 't'\nversion = '1.36.2'\n[endpoint]\n{endpoint}\n\
                 [[hosts]]\nname = 'cp1'\naddress = '192.0.2.1'\nrole = 'control-plane'\n\
                 [[hosts]]\nname = 'w1'\naddress = '192.0.2.2'\nrole = 'worker'\n"
            );
            let inv = crate::inventory::parse(&text).unwrap_or_else(|e| panic!("{e:?}")).inventory;
            names_removed_node(&inv, &[(name.into(), Fate::Reset)])
        };
        assert!(outdates("mode = 'haproxy'", "cp1") && outdates("mode = 'haproxy'", "unlisted"));
        assert!(!outdates("mode = 'haproxy'", "w1") && !outdates("mode = 'external'\nhost = '192.0.2.9'", "cp1"));
    }

    #[test]
    fn host_entry_in_the_inventory_text_is_located_by_exact_name() {
        let text = "[cluster]\nname = \"w1\"\n[[hosts]]\nname = \"w10\"\n\n[[hosts]]\n  role = \"worker\"\nname=\"w1\" # old\n";
        assert_eq!((line_of(text, "w1"), line_of(text, "w10"), line_of(text, "w2")), (Some(6), Some(3), None));
    }
}
