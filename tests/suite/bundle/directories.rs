//! Directories of manifests, and of local charts.

use crate::support::site::Site;

/// A site with the manifest `shop` in the directory of that name.
fn site(files: &[(&str, &str)]) -> Site {
    let site = Site::new();
    site.edit("[[hosts]]", "[[manifests]]\nname = 'shop'\npath = 'shop'\n[[hosts]]");
    write(&site, files);
    site
}

fn write(site: &Site, files: &[(&str, &str)]) {
    for (name, text) in files {
        std::fs::create_dir_all(site.path(name).parent().unwrap()).unwrap();
        std::fs::write(site.path(name), text).unwrap();
    }
}

fn object(kind: &str, metadata: &str) -> String {
    format!("apiVersion: v1\nkind: {kind}\nmetadata: {{{metadata}}}\n")
}

#[test]
fn file_of_a_manifest_that_git_ignores_is_a_warning() {
    let secret = object("Secret", "name: db") + "stringData: {password: planted}\n";
    let site = site(&[("shop/a.yaml", &object("ConfigMap", "name: a")), ("shop/db/login.local.yaml", &secret)]);

    for (file, rules, is_named) in [
        (".gitignore", "*.local.yaml", true),
        (".gitignore", "/shop/", true),
        ("shop/.gitignore", "db/", true),
        (".git/info/exclude", "login.*", true),
        (".gitignore", "*.local.yaml\n!login.local.yaml", false),
    ] {
        write(&site, &[(file, rules)]);
        for command in ["lock", "build"] {
            let printed = site.fails(0, "c", &[command]);
            assert_eq!(printed.contains("shop/db/login.local.yaml, which manifest shop puts"), is_named, "{printed}");
            assert!(!printed.contains("shop/a.yaml") && !printed.contains("planted"), "{printed}");
        }
        std::fs::remove_file(site.path(file)).unwrap();
    }
}

#[test]
fn file_of_a_chart_that_git_ignores_is_a_warning_unless_helm_ignores_it_too() {
    let site = Site::with_helm(b"#!/bin/sh\n", "4.2.3", "[[charts]]\nname = 'web'\nsource = { path = 'web' }\n");
    write(&site, &[("web/Chart.yaml", "name: web\nversion: 1.0.0\n"), ("web/tls.key", "k"), (".gitignore", "*.key")]);
    assert!(site.fails(0, "c", &["lock"]).contains("web/tls.key, which release web puts"));

    write(&site, &[("web/.helmignore", "*.key")]);
    assert!(!site.fails(0, "c", &["lock"]).contains("git ignores"));
}
