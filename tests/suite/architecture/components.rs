//! What is particular to a component is in its file of the catalogue, so that a site's own component can say the same.

use std::collections::BTreeSet;
use std::path::Path;

use provision::inventory::catalog;

use super::{of_kind, product, sources};

/// The file with the list of the built-in components.
const LIST: &str = "inventory/addons/catalog.rs";
/// The lab knows which built-in components it can run. That is a property of the lab, and no production code reads it.
const OF_THE_LAB: &str = "lab/rehearsal/platform.rs";
/// These programs are also modes of `[endpoint]`.
const OF_THE_ENDPOINT: [&str; 2] = ["haproxy", "kube-vip"];

/// A file, the component that it may name, and the reason.
const ALLOWED: &[(&str, &str, &str)] = &[
    ("cli/examples.rs", "cilium", "an example of a command"),
    ("cli/examples.rs", "harbor", "an example of a command"),
    ("cli/init.rs", "cilium", "an example in a hint"),
    ("cluster/facts/preflight/network.rs", "cilium", "the interfaces of any earlier cluster, and a hint"),
    ("cluster/facts/preflight/network.rs", "flannel", "the interfaces of any earlier cluster"),
    ("cluster/state/etcd/running_pods.rs", "calico", "its keys in etcd, also when the site has installed it"),
    ("cluster/state/etcd/running_pods.sh", "calico", "its keys in etcd, also when the site has installed it"),
    ("inventory/addons/platform_charts.rs", "metallb", "an example in a hint"),
    ("inventory/starter/ansible/groups.rs", "calico", "a group of Kubespray"),
    ("inventory/starter/sample.rs", "longhorn", "the storage of the production sample"),
    ("inventory/validate/declared.rs", "longhorn", "data that no component may declare as a leftover"),
    ("inventory/validate/drain.rs", "longhorn", "an example in a hint"),
    ("inventory/validate/platform.rs", "cilium", "an example in a hint"),
    ("inventory/validate/runtime.rs", "harbor", "an example in a message"),
    ("inventory/validate/security.rs", "longhorn", "an example in a hint"),
    ("inventory/validate/site.rs", "harbor", "an example in a hint"),
    ("registry/push.rs", "harbor", "an example in a hint"),
];

/// The components whose names the code has as whole words, in any case and with any separator.
fn named_in(code: &str) -> Vec<&'static str> {
    let words = |text: &str| format!(" {} ", text.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), " "));
    let code = words(code);

    let names = catalog().iter().map(|entry| entry.name.as_str());
    names.filter(|name| !OF_THE_ENDPOINT.contains(name) && code.contains(&words(name))).collect()
}

#[test]
fn name_is_found_in_a_text_and_in_an_identifier_but_not_inside_a_word() {
    assert_eq!(named_in("fn rook_ceph() { index(\"Calico\") }"), ["calico", "rook-ceph"]);
}

#[test]
fn source_names_components_only_where_a_reason_is_listed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    sources(&root, &mut files);
    of_kind(&root, "sh", &mut files);

    let mut named = BTreeSet::new();
    for path in &files {
        let file = path.strip_prefix(&root).unwrap().to_str().unwrap();
        if [LIST, OF_THE_LAB].contains(&file) || file.starts_with("fake/") || file.ends_with("tests.rs") {
            continue;
        }
        let code = product(path);
        let code: Vec<&str> = code.lines().filter(|line| !line.trim_start().starts_with("# ")).collect();
        named.extend(named_in(&code.join("\n")).into_iter().map(|name| (file, name)));
    }

    let allowed: BTreeSet<_> = ALLOWED.iter().map(|(file, name, _)| (*file, *name)).collect();
    let differences: Vec<_> = named.symmetric_difference(&allowed).collect();
    assert!(differences.is_empty(), "declare it in bundles/catalog, or correct ALLOWED: {differences:?}");
}
