//! The user's manifests and values, in each encoding.

use super::*;
use crate::support::encodings::of_windows;

const ADDONS: &str = "[[manifests]]\nname = \"m\"\npath = \"m.yaml\"\nignore_images = [\"a.example/b:1\"]\n\
                      [[charts]]\nname = \"mine\"\nsource = { path = \"mine\" }\nvalues_files = [\"a.yaml\", \"b.yaml\"]\n";
const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: a\nspec:\n  containers:\n  - image: a.example/b:1\n";

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn manifests_and_values_from_windows_are_locked_and_an_error_in_values_names_their_file() {
    let site = site_with("4", ADDONS);
    std::fs::create_dir_all(site.path("mine/templates")).unwrap();
    let put = |name: &str, bytes: &[u8]| std::fs::write(site.path(name), bytes).unwrap();
    put("mine/Chart.yaml", &of_windows("apiVersion: v2\nname: mine\nversion: 1.0.0\n")[1]);
    put("mine/templates/a.yaml", b"{{ if ne .Values.first \"caf\xc3\xa9\" }}{{ fail \"misread\" }}{{ end }}");
    put("a.yaml", b"other: 1\n");
    for (manifest, values) in of_windows(POD).into_iter().zip(of_windows("first: café\nsecond: 2\n")) {
        put("m.yaml", &manifest);
        put("b.yaml", &values);
        let out = site.bundle("cache", &["lock"]);
        assert!(out.status.success(), "{}", text(&out));
    }
    put("b.yaml", b"first: 1\n  second: 2\n");
    let said = text(&site.bundle("cache", &["lock"]));
    assert!(said.contains("b.yaml") && said.contains("line 2") && !said.contains("values-1.yaml"), "{said}");
}
