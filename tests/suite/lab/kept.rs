//! The kept lab: a cluster of the shape `PROVISION_TEST_SHAPE` on hosts as sites have them, with tenants. It outlives each
//! test, in the directory `PROVISION_LAB_KEPT`.

use std::path::PathBuf;
use std::time::Instant;

use provision::lab::Os;
use toml::{Table, Value};

use super::etcd::{self, Keys};
use super::harness::{Lab, concurrently, stderr, stdout, wait_for};
use super::network::table;
use super::shape::Shape;
use super::{approver, dns, release, site, tenants};

/// tests/runner/kept.sh has these three names too.
pub const NAME: &str = "life";
/// It exists when the installation has ended, and lists the files that the lab had then.
const INSTALLED: &str = "installed";
/// It has the name of the shape.
const SHAPE: &str = "shape";

/// Copies of the inventories of both versions, as they were after the installation.
const FIRST_INVENTORY: &str = "first.toml";
const NEXT_INVENTORY: &str = "next.toml";
/// The directory of a backup from that time.
const FIRST_BACKUP: &str = "first-backup";

pub fn home() -> PathBuf {
    std::env::var_os("PROVISION_LAB_KEPT").expect("PROVISION_LAB_KEPT is not set: use tests/run --scenario").into()
}

fn read(name: &str) -> String {
    std::fs::read_to_string(home().join(name)).unwrap_or_else(|error| panic!("{name} of the kept lab: {error}"))
}

/// The keys of the lab's backups.
pub fn keys() -> Keys {
    Keys::kept_in(&home())
}

/// Creates the hosts, and the bundles of both versions.
pub fn create() -> Lab {
    std::fs::create_dir_all(home()).unwrap();
    let backups = Keys::create_in(&home()).inventory();
    let upgrade = release::upgrade_args();
    let more: Vec<&str> = upgrade.iter().map(String::as_str).chain(site::HOSTS).chain(["--with", &backups]).collect();

    let lab = Lab::kept_in(&home(), NAME, Os::Site);
    let shape = std::env::var("PROVISION_TEST_SHAPE").map_or(Shape::Workers, |name| Shape::named(&name));
    lab.create(3, shape.workers(), &more);
    shape.assign_roles(&lab.inventory());
    shape.assign_roles(&next_inventory(&lab));
    std::fs::write(home().join(SHAPE), shape.name()).unwrap();

    // A cluster that requires approvals must not lose this key with the files of a scenario.
    approver::key(&lab);
    lab
}

/// Keeps the inventories of both versions, so that later changes of one can be applied to the other.
pub fn keep_inventories(lab: &Lab) {
    std::fs::copy(lab.inventory(), home().join(FIRST_INVENTORY)).unwrap();
    std::fs::copy(next_inventory(lab), home().join(NEXT_INVENTORY)).unwrap();
}

/// From now on, scenarios can use the lab.
pub fn mark_as_installed(lab: &Lab) {
    keep_inventories(lab);
    etcd::backup_in(lab, &home().join(FIRST_BACKUP).to_string_lossy());

    // After an upgrade, this directory has the files of the first version.
    let [first, _] = release::upgrade();
    std::fs::create_dir_all(lab.file(&first)).unwrap();
    std::fs::write(home().join(INSTALLED), files(lab).join("\n")).unwrap();
}

/// Runs a scenario, which finds a healthy cluster and must leave one with the same hosts. Of the files that it writes
/// into the lab's directory, only its changes of the inventory last.
pub fn scenario(run: impl FnOnce(&Lab)) {
    let lab = open();
    run(&lab);

    println!("-- the cluster is healthy again");
    tenants::serve(&lab);
    concurrently(&[&|| is_healthy(&lab), &|| lab.settled(), &|| dns::has_entry(&lab)]);
    etcd::no_secret_was_recorded(&lab);
}

/// The lab with a healthy cluster that matches its inventory and this build.
pub fn open() -> Lab {
    let begun = Instant::now();
    let installed = read(INSTALLED);
    let lab = Lab::kept_in(&home(), NAME, Os::Site);

    let (code, steps) = lab.plan();
    if code != 0 {
        println!("-- this build or the last scenario requires changes: {:?}", lab.changes(&steps));
        lab.applied();
    }
    concurrently(&[&|| is_healthy(&lab), &|| tenants::serve(&lab)]);

    for name in files(&lab).iter().filter(|name| !installed.lines().any(|kept| kept == *name)) {
        let path = lab.file(name);
        std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path)).unwrap();
    }
    println!("== {} s: checks of the kept lab, at Kubernetes 1.{}", begun.elapsed().as_secs(), release::minor(&lab));
    lab
}

fn is_healthy(lab: &Lab) {
    wait_for("a healthy cluster (tests/run --remove-lab removes a broken one)", 60, || {
        let out = lab.provision(&["status", "-i", &lab.inventory()]);
        if out.status.success() { Ok(()) } else { Err(stdout(&out) + &stderr(&out)) }
    });
}

fn files(lab: &Lab) -> Vec<String> {
    let entries = std::fs::read_dir(lab.file("")).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// The path of the inventory for the upgrade.
pub fn next_inventory(lab: &Lab) -> String {
    let [_, next] = release::upgrade();
    lab.file(&format!("{next}/inventory.toml"))
}

/// Writes the inventory for the upgrade, with what scenarios have changed since the installation, such as host keys.
pub fn update_next_inventory(lab: &Lab) {
    let path = next_inventory(lab);
    assert!(std::fs::exists(&path).unwrap(), "the kept lab is upgraded already: tests/run --remove-lab removes it");

    std::fs::write(path, with_changes(lab, FIRST_INVENTORY, NEXT_INVENTORY)).unwrap();
}

/// The backup that was taken after the installation.
pub fn first_backup() -> String {
    etcd::only_file_in(&home().join(FIRST_BACKUP).to_string_lossy())
}

/// Gives an upgraded lab the bundle and the inventory of its first version, with what scenarios have changed.
pub fn continue_with_first_version(lab: &Lab) {
    let ([first, _], inventory) = (release::upgrade(), with_changes(lab, NEXT_INVENTORY, FIRST_INVENTORY));
    lab.continue_with(&first);
    std::fs::write(lab.inventory(), inventory).unwrap();
}

/// The kept inventory `target`, with the differences between the kept one `base` and that of the lab.
fn with_changes(lab: &Lab, base: &str, target: &str) -> String {
    let current = table(&std::fs::read_to_string(lab.inventory()).unwrap());
    let mut target = table(&read(target));

    copy_changes(&table(&read(base)), &current, &mut target);
    target.to_string()
}

fn copy_changes(before: &Table, after: &Table, target: &mut Table) {
    target.retain(|key, _| after.contains_key(key) || !before.contains_key(key));

    for (key, value) in after.iter().filter(|(key, value)| before.get(*key) != Some(value)) {
        if let (Some(Value::Table(before)), Value::Table(after), Some(Value::Table(target))) =
            (before.get(key), value, target.get_mut(key))
        {
            copy_changes(before, after, target);
        } else {
            target.insert(key.clone(), value.clone());
        }
    }
}

#[test]
fn next_inventory_gets_the_changes_of_scenarios_and_keeps_its_own() {
    let first = table("hosts = ['w2']\ngone = 1\nkubelet = { version = 33, old = 1 }");
    let current = table("hosts = ['w3']\nkubelet = { version = 33, old = 1, pods = 97 }");
    let mut next = table("hosts = ['w2']\ngone = 1\nkubelet = { version = 34, new = 1 }");

    copy_changes(&first, &current, &mut next);

    assert_eq!(next, table("hosts = ['w3']\nkubelet = { version = 34, new = 1, pods = 97 }"));
}
