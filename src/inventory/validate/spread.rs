//! Warns when the loss of one zone or rack would stop the control plane.

use std::collections::{BTreeMap, BTreeSet};

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::{EtcdMode, Inventory, Node, RACK_LABEL, ZONE_LABEL};

/// The names of a node's zone, or of its zone and rack: racks in different zones may have the same name.
fn place(node: &Node, label: &str) -> Option<String> {
    let own = shown(node.labels.get(label)?);
    let zone = node.labels.get(ZONE_LABEL).filter(|_| label != ZONE_LABEL);
    Some(zone.map_or_else(|| format!("\"{own}\""), |zone| format!("\"{own}\" of zone \"{}\"", shown(zone))))
}

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    let (machines, planes) = (inventory.machines(), inventory.control_planes());
    let members = if inventory.etcd.mode == EtcdMode::Stacked { planes.clone() } else { inventory.etcd_nodes() };
    let quorum = members.len() / 2 + 1;
    // The hosts, how many of them must remain, and what happens otherwise.
    let groups = [(&members, quorum, "etcd loses its quorum"), (&planes, 1, "no control plane remains")];
    for (key, label) in [("zone", ZONE_LABEL), ("rack", RACK_LABEL)] {
        // With one zone or rack, no other placement is possible.
        if machines.iter().filter_map(|node| place(node, label)).collect::<BTreeSet<_>>().len() < 2 {
            continue;
        }
        let at_host = |node: &Node| {
            let index = machines.iter().position(|other| other.name == node.name).unwrap_or(0);
            under(&under(&at(["hosts"]), index), key)
        };
        let warning =
            groups.iter().filter(|(hosts, needed, _)| hosts.len() > *needed).find_map(|(hosts, needed, loss)| {
                let mut places: BTreeMap<String, Vec<&Node>> = BTreeMap::new();
                for node in *hosts {
                    let Some(place) = place(node, label) else {
                        let message = format!("\"{}\" has no {key}, and other hosts have one", shown(&node.name));
                        return Some(Finding::warning(at_host(node), message, format!("set `{key}` on this host")));
                    };
                    places.entry(place).or_default().push(node);
                }
                let (place, lost) = places.into_iter().find(|(_, lost)| hosts.len() - lost.len() < *needed)?;
                let names: Vec<String> = lost.iter().map(|node| shown(&node.name)).collect();
                let message = format!("{loss} when {key} {place} fails: it has {}", names.join(", "));
                Some(Finding::warning(at_host(lost.last()?), message, format!("spread these hosts over three {key}s")))
            });
        found.extend(warning);
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::{ZONE_LABEL, parse};

    fn text(places: [&str; 4]) -> String {
        let mut text = "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n".to_owned();
        for (n, place) in (1..).zip(places) {
            let role = if n < 4 { "control-plane" } else { "worker" };
            text += &format!("[[hosts]]\nname = \"h{n}\"\naddress = \"192.0.2.{n}\"\nrole = \"{role}\"\n{place}\n");
        }
        text
    }

    fn warnings(places: [&str; 4]) -> String {
        let all = parse(&text(places)).map_or_else(|all| all, |loaded| loaded.warnings);
        all.iter().map(|d| format!("{}:{} {}", d.line, d.column, d.message)).collect()
    }

    #[test]
    fn quorum_in_one_of_several_zones_or_racks_is_reported() {
        let [a, b, c] = ["zone = \"a\"", "zone = \"b\"", "zone = \"c\""];
        assert_eq!(warnings([a, b, c, a]), "");
        assert_eq!(warnings([a; 4]), "");
        assert_eq!(warnings([a, b, a, c]), "20:8 etcd loses its quorum when zone \"a\" fails: it has h1, h3");
        assert!(warnings([a, b, "", c]).contains("\"h3\" has no zone"));
        let [one, two] = ["rack = \"1\"", "rack = \"2\""];
        assert!(warnings([one, one, one, two]).contains("when rack \"1\" fails: it has h1, h2, h3"));
        assert_eq!(warnings([a, b, c, c].map(|zone| format!("{zone}\n{one}")).each_ref().map(String::as_str)), "");
        assert!(warnings(["zone = \"a b\""; 4]).contains("10:8 \"a b\" is not a label's value"));
    }

    #[test]
    fn zone_of_a_host_overrides_that_of_the_defaults_and_becomes_a_label() {
        let text = text(["", "zone = \"b\"", "zone = \"c\"", ""]) + "[defaults]\nzone = \"a\"\n";
        let nodes = parse(&text).unwrap_or_else(|all| panic!("{all:?}")).inventory.nodes();
        assert_eq!(nodes.iter().map(|node| node.labels[ZONE_LABEL].as_str()).collect::<String>(), "abca");
    }
}
