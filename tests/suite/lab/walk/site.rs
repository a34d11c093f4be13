//! The lab of a walk. It takes the place of the kept lab, and the next walk on the same shape continues with it.

use provision::lab::Os;
use toml::Table;

use crate::lab::etcd::Keys;
use crate::lab::harness::Lab;
use crate::lab::network::{change, table};
use crate::lab::shape::Shape;
use crate::lab::{kept, release};

pub fn open(shape: Shape) -> Lab {
    let (home, mark) = (kept::home(), kept::home().join(format!("walk-{shape:?}")));
    let lab = Lab::kept_in(&home, kept::NAME, Os::default());
    if mark.exists() && lab.runs("cp1") {
        return lab;
    }

    lab.done(&["lab", "down", "--name", kept::NAME]);
    let _ = std::fs::remove_dir_all(&home);
    std::fs::create_dir_all(&home).unwrap();

    let (backups, upgrade) = (Keys::create_in(&home).inventory(), release::upgrade_args());
    let more: Vec<&str> = upgrade.iter().map(String::as_str).chain(["--with", &backups]).collect();
    lab.create(3, shape.workers(), &more);
    kept::keep_inventories(&lab);

    shape.assign_roles(&lab.inventory());
    change(&lab, |all| all.extend(table("upgrade = { soak_s = 5 }")));
    lab.applied();
    std::fs::write(mark, "").unwrap();
    lab
}

fn hosts_of(inventory: &mut Table) -> &mut Vec<toml::Value> {
    inventory["hosts"].as_array_mut().unwrap()
}

/// Starts a machine that has the role of `old`, adds it to the inventory, and returns its name.
pub fn add_successor(lab: &Lab, old: &str) -> String {
    let nodes = lab.nodes();
    let network = lab.address("cp1").rsplit_once('.').unwrap().0.to_owned();
    let is_free = |last: &u8| nodes.iter().all(|node| lab.address(node) != format!("{network}.{last}"));
    let last = (150..).find(is_free).unwrap();

    let (name, address) = (format!("{}{last}", old.trim_end_matches(char::is_numeric)), format!("{network}.{last}"));
    let host_key = lab.start(&name, &address, Os::default());
    change(lab, |all| {
        let mut host = hosts_of(all).iter().find(|host| host["name"].as_str() == Some(old)).unwrap().clone();
        let identity = table(&format!("name = '{name}'\naddress = '{address}'\nhost_key = '{host_key}'"));
        host.as_table_mut().unwrap().extend(identity);
        hosts_of(all).push(host);
    });
    lab.answers(&name);
    name
}

pub fn discard(lab: &Lab, node: &str) {
    change(lab, |all| hosts_of(all).retain(|host| host["name"].as_str() != Some(node)));
    lab.destroy(node);
}
