//! No script removes what the site has put on a host, unless the plan shows it. `removals.sh` has a case for each script.

use std::collections::BTreeSet;

use provision::host::Script;

use super::reset::with_tools;

const CASES: &str = include_str!("removals.sh");
const SHARED: &str = include_str!("../../../src/host/remove.sh");
/// The words by which a script removes a file, a mount, an interface, a route or a chain.
const REMOVING: [&str; 13] = [
    "rm",
    "rmdir",
    "unlink",
    "shred",
    "truncate",
    "-delete",
    "umount",
    "del",
    "flush",
    "-X",
    "remove_tree",
    "remove_planned",
    "remove_chains",
];

/// The words of a script outside its comments and the functions of `remove.sh`.
fn words(script: Script) -> Vec<String> {
    let text = script.text().replace(SHARED, "");
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines
        .flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c)))
        .map(str::to_owned)
        .collect()
}

fn removing_scripts() -> BTreeSet<&'static str> {
    let removes = |script: &&Script| {
        words(**script).iter().any(|word| REMOVING.contains(&word.as_str())) || script.text().contains("nft delete")
    };
    // It only defines the function that ends a relay.
    Script::ALL.iter().filter(removes).filter(|script| **script != Script::RelayFetch).map(|s| s.name()).collect()
}

#[test]
fn every_script_that_removes_something_has_a_case() {
    let names_case = |line: &&str| line.contains("covers ") || line.starts_with("for script in ");
    let named: BTreeSet<&str> = CASES.lines().filter(names_case).flat_map(|line| line.split([' ', ';'])).collect();
    let all = removing_scripts();
    assert!(all.len() > 30, "only {all:?} remove something");
    let missing: Vec<_> = all.difference(&named).collect();
    assert!(
        missing.is_empty(),
        "add a line `covers NAME ARGUMENT...` to tests/suite/node_scripts/removals.sh for {missing:?}"
    );
}

#[test]
fn only_scripts_whose_plan_shows_the_paths_bypass_the_table_of_our_names() {
    let bypasses = |script: &&Script| words(**script).iter().any(|word| word == "remove_planned");
    let all: Vec<Script> = Script::ALL.iter().filter(bypasses).copied().collect();
    assert_eq!(all, [Script::RemoveLeftovers, Script::Uninstall], "use remove_tree, and add the names to own_names");
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn files_mounts_links_and_chains_of_the_site_survive_every_script() {
    let printed = with_tools("dash", "", &[("SITE_ETCD", "")], CASES);
    let covered: BTreeSet<&str> = printed.lines().collect();
    let all = removing_scripts();
    assert_eq!(all.difference(&covered).collect::<Vec<_>>(), [&""; 0]);
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn etcd_of_the_site_survives_every_script() {
    let etcd = "[etcd]\nmode = \"external\"\nendpoints = [\"https://192.0.2.1:2379\"]\n\
                ca_file = \"/etc/kubernetes/pki/etcd/ca.crt\"\ncert_file = \"/etc/kubernetes/pki/apiserver-etcd-client.crt\"\n\
                key_file = \"/etc/kubernetes/pki/apiserver-etcd-client.key\"\n";
    let files = "/var/lib/etcd/member/db /usr/local/bin/etcd /usr/local/bin/etcdctl /etc/kubernetes/pki/etcd/ca.crt \
                 /etc/kubernetes/pki/etcd/server.key /etc/kubernetes/pki/apiserver-etcd-client.key";
    assert!(with_tools("busybox", etcd, &[("SITE_ETCD", files)], CASES).contains("uninstall"));
}
