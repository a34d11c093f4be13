//! Validates the sizes of pools and their spare hosts.

use crate::inventory::file::redact::shown;
use crate::inventory::file::tree::{Finding, at, under};
use crate::inventory::{Host, Inventory};

pub(super) fn check(inventory: &Inventory, found: &mut Vec<Finding>) {
    if inventory.defaults.size.is_some() {
        found.push(Finding::error(at(["defaults", "size"]), "only a pool has a size", "move it to [pools.NAME]"));
    }
    for (name, pool) in &inventory.pools {
        let Some(size) = pool.size else { continue };
        let hosts: Vec<&Host> = inventory.hosts.iter().filter(|host| host.pool.as_ref() == Some(name)).collect();
        let fixed = hosts.iter().filter(|host| !host.spare).count();
        let (has, help) = if size > hosts.len() {
            (format!("only {} hosts", hosts.len()), "add hosts with spare = true to the pool, or lower its size")
        } else if size < fixed {
            (format!("{fixed} hosts that are not spare"), "raise the size, or set spare = true on some of them")
        } else {
            continue;
        };
        let message = format!("pool \"{}\" has the size {size} and {has}", shown(name));
        found.push(Finding::error(at(["pools", name, "size"]), message, help));
    }
    for (index, host) in inventory.hosts.iter().enumerate().filter(|(_, host)| host.spare) {
        let has_size = host.pool.as_ref().and_then(|pool| inventory.pools.get(pool)?.size).is_some();
        let serves = inventory.registry.is_served_by(&host.name) || inventory.etcd.runs_on(&host.name);
        let (message, help) = if !host.role.is_worker() || serves {
            ("only a worker that serves neither the registry nor etcd can be spare", "remove `spare`")
        } else if !has_size {
            ("a spare host needs a pool with a size", "set `pool` here, and `size` in [pools.NAME]")
        } else {
            continue;
        };
        found.push(Finding::error(under(&under(&at(["hosts"]), index), "spare"), message, help));
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    /// The names of the nodes and of the unused hosts, or the problems.
    fn read(pool: &str, spare: [bool; 3]) -> String {
        let mut text = format!(
            "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[pools.web]\n{pool}\n\
             [[hosts]]\nname = \"cp1\"\naddress = \"192.0.2.11\"\nrole = \"control-plane\"\n"
        );
        for (n, spare) in (1..).zip(spare) {
            text += &format!("[[hosts]]\nname = \"w{n}\"\naddress = \"192.0.2.{n}\"\nrole = \"worker\"\n");
            text += &format!("pool = \"web\"\nspare = {spare}\n");
        }
        match parse(&text).map(|loaded| loaded.inventory) {
            Ok(inv) => {
                let nodes = inv.workers().into_iter().map(|node| node.name + " ");
                nodes.chain(inv.spares.iter().map(|host| format!("({})", host.name))).collect()
            }
            Err(all) => all.iter().map(|d| format!("{}:{} {}\n", d.line, d.column, d.message)).collect(),
        }
    }

    #[test]
    fn spare_hosts_fill_a_pool_to_its_size_in_the_order_of_the_inventory() {
        assert_eq!(read("size = 1", [true, false, true]), "w2 (w1)(w3)");
        assert_eq!(read("size = 2", [true, false, true]), "w1 w2 (w3)");
        assert_eq!(read("size = 3", [true, false, true]), "w1 w2 w3 ");
        assert_eq!(read("size = 0", [true; 3]), "(w1)(w2)(w3)");
    }

    #[test]
    fn size_that_the_hosts_cannot_have_is_refused() {
        assert_eq!(read("size = 4", [true; 3]), "7:8 pool \"web\" has the size 4 and only 3 hosts\n");
        assert!(read("size = 1", [false, false, true]).contains("has the size 1 and 2 hosts that are not spare"));
        assert!(read("", [false, false, true]).contains("a spare host needs a pool with a size"));
    }
}
