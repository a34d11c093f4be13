//! Ranges of hosts, included files, and several clusters.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use provision::core::error::Kind;
use provision::inventory::{Inventory, load};

const CLUSTER: &str = "[cluster]\nname = \"c\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"haproxy\"\n";
const PLANES: &str = "[[hosts]]\nname = \"cp[1-3]\"\naddress = \"192.0.2.[11-13]\"\nrole = \"both\"\n";

fn estate(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("inventories/estate").join(name)
}

/// Runs a command in a directory with these files.
fn run(files: &[(&str, &str)], args: &[&str]) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_provision"));
    command.args(args).current_dir(dir.path()).env("PROVISION_STATE", dir.path()).env("HOME", dir.path());
    let Output { status, stdout, stderr } = command.output().unwrap();
    (status.code().unwrap(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

#[test]
fn estate_has_three_clusters_and_200_hosts_in_fewer_than_100_lines() {
    let lines = |entry: std::io::Result<std::fs::DirEntry>| {
        std::fs::read_to_string(entry.unwrap().path()).unwrap().lines().count()
    };
    assert!(std::fs::read_dir(estate("")).unwrap().map(lines).sum::<usize>() < 100);
    let all: [Inventory; 3] = ["development.toml", "staging.toml", "production.toml"].map(|name| {
        let loaded = load(&estate(name)).unwrap_or_else(|e| panic!("{}", e.report()));
        assert!(loaded.warnings.is_empty(), "{name}: {:?}", loaded.warnings);
        loaded.inventory
    });
    assert_eq!(all.each_ref().map(|inv| inv.hosts.len()), [8, 25, 200]);
    assert_eq!(all.each_ref().map(|inv| inv.time_servers(Some("gpu")).len()), [1, 1, 2]);
    let [.., production] = all;
    assert_eq!(production.selection.skipped().keys().collect::<Vec<_>>(), ["w017"]);
    let last = production.nodes().pop().unwrap();
    assert_eq!((&*last.name, &*last.address.to_string(), last.taints.len()), ("gpu17", "203.0.113.227", 1));
}

#[test]
fn merged_inventory_names_the_origin_of_each_value() {
    let own = format!("include = [\"site/common.toml\"]\ncluster.name = \"own\"\n{PLANES}");
    let (code, said) = run(&[("inventory.toml", &own), ("site/common.toml", CLUSTER)], &["inventory"]);
    assert_eq!(code, 0, "{said}");
    let line = |with: &str| said.lines().find(|line| line.contains(with)).unwrap_or_else(|| panic!("{with}: {said}"));
    assert!(line("\"own\"").contains("inventory.toml:2") && line("1.36.2").contains("site/common.toml:3"), "{said}");
    assert!(line("192.0.2.13").contains("inventory.toml:5"), "{said}");
}

#[test]
fn list_of_updates_in_an_included_file_is_beside_that_file() {
    let repository = "[[packages.repository]]\nname = \"a\"\ntype = \"deb\"\nurl = \"https://example.com/debian\"\n\
                      suite = \"stable\"\ncomponents = [\"main\"]\nkeyring = \"keys.gpg\"\nupdates = \"installed.txt\"\n";
    let own = format!("include = [\"site/a.toml\"]\n{CLUSTER}{PLANES}");
    let (code, said) =
        run(&[("inventory.toml", &own), ("site/a.toml", repository), ("site/keys.gpg", "")], &["inventory"]);
    assert!(code == 0 && said.contains("site/installed.txt"), "{said}");
}

#[test]
fn waiver_with_blanks_or_a_sign_in_its_date_is_refused() {
    for (until, expected) in [("2027-06-30", 0), ("2026-6- 30", 3), (" 2027-6-30", 3), ("+2027-6-30", 3)] {
        let own = format!(
            "{CLUSTER}{PLANES}[security]\nprofile = \"hardened\"\n\
             [[security.waivers]]\nitem = \"1.2.5\"\nreason = \"r\"\nowner = \"o\"\nuntil = \"{until}\"\n"
        );
        let (code, said) = run(&[("inventory.toml", &own)], &["validate"]);
        assert_eq!(said.contains("is not a date"), expected == 3, "{until}: {said}");
        assert!(expected == 0 || code == 3, "{until}: {said}");
    }
}

#[test]
fn bad_includes_ranges_and_files_are_refused_with_their_place() {
    let with = |more: &str| format!("{CLUSTER}{PLANES}{more}");
    let includes = "include = [\"a.toml\"]\n";
    for (own, other, expected) in [
        (includes, "include = [\"inventory.toml\"]\n".to_owned(), ["a.toml:1:", "cycle"]),
        (includes, "include = [\"b.toml\"]\n".to_owned(), ["a.toml:1:", "b.toml"]),
        (includes, "\n".to_owned(), ["inventory.toml:1:", "a.toml is empty"]),
        (includes, with("colour = 1\n"), ["a.toml:10:", "colour"]),
        (includes, with("").replace("11-13", "11-14"), ["a.toml:8:", "`name` has 3 items, and `address` has 4"]),
        (includes, with("").replace("cp[1-3]", "cp[3-1]"), ["a.toml:7:", "ends before it begins"]),
        (includes, with("").replace("cp[1-3]", "cp[1:3]"), ["a.toml:7:", "no colon"]),
        (
            includes,
            with(
                "[[kubeadm.patches]]\ntarget = \"etcd\"\npatch.spec.containers = [{ name = \"etcd\", image = \"x\" }]\n",
            ),
            ["a.toml:11:", "sets the image"],
        ),
        (includes, with("maintenance = \"x\"\n"), ["a.toml:10:", "only a worker"]),
        (
            includes,
            with("[[files]]\npath = \"/etc/containerd/config.toml\"\ncontent = \"\"\n"),
            ["a.toml:11:", "would replace"],
        ),
        (includes, with("[[files]]\npath = \"/etc/motd\"\n"), ["a.toml:11:", "exactly one"]),
    ] {
        let (code, said) = run(&[("inventory.toml", own), ("a.toml", &other)], &["validate"]);
        assert!(code == 3 && expected.iter().all(|text| said.contains(text)), "{expected:?}: {code}: {said}");
    }
}

#[test]
fn host_may_have_a_dns_name_for_its_address() {
    let own = format!("{CLUSTER}[[hosts]]\nname = \"cp\"\naddress = \"cp.invalid\"\nrole = \"both\"\n");
    let (code, said) = run(&[("inventory.toml", &own)], &["validate"]);
    assert!(code == 0 && said.contains("cp.invalid"), "a machine that builds bundles needs no address: {said}");
    let (code, said) = run(&[("inventory.toml", &own)], &["audit"]);
    assert!(code == 4 && said.contains("finds no address of cp.invalid"), "{said}");
}

#[test]
fn limit_that_selects_nothing_or_splits_the_control_plane_is_refused() {
    let inv = load(&estate("production.toml")).unwrap().inventory;
    let limit = |words: &str| {
        let mut inv = inv.clone();
        inv.limit(&[words.to_owned()]).map(|()| inv.selection.limit().unwrap().len()).map_err(|e| e.kind())
    };
    assert_eq!([limit("gpu"), limit("w[001-003,007],gpu01"), limit("control-plane,w001")], [Ok(17), Ok(5), Ok(4)]);
    assert_eq!([limit("w181"), limit(""), limit("cp1,gpu")], [Kind::Invalid, Kind::Invalid, Kind::Refused].map(Err));
}

#[test]
fn status_of_several_clusters_is_one_table_and_unknown_is_not_healthy() {
    // No host is contacted, because the name has no address.
    let cluster = |name: &str| {
        CLUSTER.replace("\"c\"", name) + "[[hosts]]\nname = \"cp\"\naddress = \"cp.invalid\"\nrole = \"both\"\n"
    };
    let (a, b) = (cluster("\"first\""), cluster("\"second\""));
    let (code, said) = run(&[("a.toml", &a), ("b.toml", &b)], &["status", "-i", "a.toml", "b.toml"]);
    let rows: Vec<String> =
        said.lines().take(3).map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    let row = |name: &str| format!("x {name} NOT HEALTHY unknown 0 of 1 unknown unknown unknown");
    let header = "cluster health Kubernetes hosts certificate backup drift".to_owned();
    assert_eq!((code, rows), (1, vec![header, row("first"), row("second")]), "{said}");
    assert_eq!(run(&[("a.toml", &a)], &["status", "-i", "a.toml", "-i", "a.toml", "--html", "x"]).0, 64);
}
