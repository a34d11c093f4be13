//! Directories of manifests, and of local charts.

use provision::bundle::Lock;
use provision::core::Digest;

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
fn file_of_a_manifest_that_git_ignores_is_refused_until_it_is_exempt() {
    let secret = object("Secret", "name: db") + "stringData: {password: planted}\n";
    let site = site(&[("shop/a.yaml", &object("ConfigMap", "name: a")), ("shop/db/login.local.yaml", &secret)]);

    site.ok("c", &["lock"]);
    for (file, rules, is_named) in [
        (".gitignore", "*.local.yaml", true),
        (".gitignore", "/shop/", true),
        ("shop/.gitignore", "db/", true),
        (".git/info/exclude", "login.*", true),
        (".gitignore", "*.local.yaml\n!login.local.yaml", false),
    ] {
        write(&site, &[(file, rules)]);
        assert!(!site.path("bundle").exists());
        for command in ["lock", "build"] {
            let printed = site.fails(if is_named { 3 } else { 0 }, "c", &[command]);
            assert_eq!(
                printed.contains("shop/db/login.local.yaml, which manifest shop would put"),
                is_named,
                "{printed}"
            );
            assert!(!printed.contains("shop/a.yaml") && !printed.contains("planted"), "{printed}");
        }
        std::fs::remove_file(site.path(file)).unwrap();
    }

    write(&site, &[(".gitignore", "/shop/"), ("shop/db/.gitignore", "!login.local.yaml")]);
    site.ok("c", &["lock"]);
}

#[test]
fn file_of_a_chart_that_git_ignores_is_refused_unless_helm_ignores_it_too() {
    let site = Site::with_helm(b"#!/bin/sh\n", "4.2.3", "[[charts]]\nname = 'web'\nsource = { path = 'web' }\n");
    write(&site, &[("web/Chart.yaml", "name: web\nversion: 1.0.0\n"), ("web/tls.key", "k"), (".gitignore", "*.key")]);
    assert!(site.fails(3, "c", &["lock"]).contains("web/tls.key, which release web would put"));

    write(&site, &[("web/.helmignore", "*.key")]);
    assert!(!site.fails(0, "c", &["lock"]).contains("git ignores"));
}

/// The text of the manifest in a new bundle.
fn built(site: &Site) -> String {
    site.ok("empty", &["build"]);
    assert!(!site.fails(0, "c", &["verify", "bundle", "-i", "inventory.toml"]).contains("differs from its copy"));
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    std::fs::read_to_string(site.path("bundle/blobs/sha256").join(lock.manifests[0].sha256.hex())).unwrap()
}

#[test]
fn object_with_two_different_definitions_is_refused_with_both_places() {
    let settings = object("ConfigMap", "name: settings");
    let site = site(&[("shop/config.yaml", &format!("# current\n---\n{settings}data: {{a: b, c: d}}\n"))]);

    for (copy, code) in [
        (format!("{settings}data: {{a: old}}"), 3),
        (object("ConfigMap", "name: settings, namespace: default"), 3),
        (
            "{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}]}"
                .into(),
            3,
        ),
        (format!("%YAML 1.1\n---\n{settings}data:\n  c: d\n  a: 'b'"), 0),
        (object("ConfigMap", "name: settings, namespace: other"), 0),
        (object("Secret", "name: settings"), 0),
    ] {
        write(&site, &[("shop/v1.9/config.yaml", &copy)]);
        let printed = site.fails(code, "c", &["lock"]);
        let has_both =
            printed.contains("shop/config.yaml, line 2") && printed.contains("shop/v1.9/config.yaml, line 1");
        assert_eq!(has_both && printed.contains("ConfigMap settings is defined twice"), code == 3, "{printed}");
    }
}

#[test]
fn error_in_a_directory_has_the_file_and_the_line() {
    let first = object("ConfigMap", "name: a");
    let site = site(&[("shop/a.yaml", &first)]);
    site.edit("path = 'shop'", "path = 'shop'\nnamespace = 'shop'");

    for (text, line, cause) in [
        ("{\"title\": \"latency\"}".to_owned(), 1, "it has no apiVersion"),
        (format!("{first}---\nkind: A\n  b: c\n"), 4, "at line 6"),
        (format!("{first}---\n{}", object("Secret", "name: b, namespace: other")), 4, "in the namespace other"),
    ] {
        write(&site, &[("shop/more/b.yaml", &text)]);
        let printed = site.fails(3, "c", &["lock"]);
        assert!(printed.contains(&format!("shop/more/b.yaml, line {line}")) && printed.contains(cause), "{printed}");
    }
}

#[test]
fn namespace_comes_before_its_objects_and_an_earlier_lock_still_builds() {
    let (settings, namespace) = (object("ConfigMap", "name: a, namespace: shop"), object("Namespace", "name: shop"));
    let last = format!("{}---\n{namespace}", object("Secret", "name: b, namespace: shop"));
    let site = site(&[("shop/config.yaml", &settings), ("shop/more.yaml", &last)]);
    site.ok("c", &["lock"]);
    let ordered = built(&site);
    let kinds: Vec<&str> = ordered.lines().filter_map(|line| line.strip_prefix("kind: ")).collect();
    assert_eq!(kinds, ["Namespace", "ConfigMap", "Secret"]);

    let by_name = format!("---\n{settings}---\n{last}");
    let [new, old] = [&ordered, &by_name].map(|text| Digest::of(text.as_bytes()).to_string());
    let lock = std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    write(&site, &[("bundle.lock.toml", &lock.replace(&new, &old))]);
    assert_eq!(built(&site), by_name);
}

#[test]
fn link_to_a_directory_and_a_file_with_another_suffix_are_named() {
    let settings = object("ConfigMap", "name: a");
    let site = site(&[("shop/a.yaml", &settings), ("shop/README.md", ""), ("common/b.yaml", &settings)]);
    assert!(!site.fails(0, "c", &["lock"]).contains("does not use"));

    std::os::unix::fs::symlink("../common", site.path("shop/common")).unwrap();
    write(&site, &[("shop/db.yaml.j2", "")]);
    let printed = site.fails(0, "c", &["lock"]);
    assert!(printed.contains("shop/common, ") && printed.contains("shop/db.yaml.j2: like kubectl"), "{printed}");
}

#[test]
fn hidden_manifests_are_named_and_only_the_files_of_kustomize_and_helm_are_refused() {
    let settings = object("ConfigMap", "name: a");
    let site = site(&[("shop/a.yaml", &settings), ("shop/.gitignore", ""), ("shop/kustomization.md", "")]);
    write(&site, &[("shop/.git/HEAD", ""), ("shop/.old/a.yaml", ""), ("shop/db/.login.yaml", "")]);

    let printed = site.fails(0, "c", &["lock"]);
    assert!(printed.contains("shop/.old, ") && printed.contains("shop/db/.login.yaml: like kubectl"), "{printed}");
    assert!(!printed.contains("shop/.git"), "{printed}");

    for name in ["shop/db/kustomization.yaml", "shop/Chart.yaml"] {
        write(&site, &[(name, "")]);
        assert!(site.fails(3, "c", &["lock"]).contains(&format!("{name} shows that")), "{name}");
        std::fs::remove_file(site.path(name)).unwrap();
    }
}

#[test]
fn json_that_is_no_yaml_is_converted_and_other_json_keeps_its_bytes() {
    let settings = |name: &str, value: &str| {
        format!(
            r#"{{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {{"name": "{name}"}}, "data": {{"a": "{value}"}}}}"#
        )
    };
    let site = site(&[]);
    let plain = settings("a", r"\\/ \u00e9\u00e9\n");

    for (written, packed) in [
        (format!(" {plain}\n\n"), format!("---\n {plain}\n\n")),
        (settings("a", r"a\/b \ud83d\ude00"), format!("---\n{}\n", settings("a", r"a/b \U0001F600"))),
        (format!("{plain}\n{}", settings("b", "")), format!("---\n{plain}\n---\n{}\n", settings("b", ""))),
    ] {
        write(&site, &[("shop/a.json", &written)]);
        site.ok("c", &["lock"]);
        assert_eq!(built(&site), packed);
    }

    write(&site, &[("shop/a.json", &format!("{plain}\n\n{}", settings("", "")))]);
    assert!(site.fails(3, "c", &["lock"]).contains("shop/a.json, line 3"));
}

#[test]
fn object_of_a_removed_api_is_refused_with_its_line_and_its_successor() {
    let role = "apiVersion: rbac.authorization.k8s.io/v1beta1\nkind: Role\nmetadata: {name: a}\n";
    let text = format!("{}---\n{role}", object("ConfigMap", "name: a"));
    let site = site(&[("shop/a.yaml", &text)]);
    assert!(site.fails(3, "c", &["lock"]).contains("shop/a.yaml"));

    site.edit("path = 'shop'", "path = 'shop/a.yaml'");
    let printed = site.fails(3, "c", &["lock"]);
    assert!(printed.contains("line 4: Kubernetes 1.36 no longer serves Role in"), "{printed}");
    assert!(printed.contains("change its apiVersion to rbac.authorization.k8s.io/v1,"), "{printed}");

    write(&site, &[("shop/a.yaml", &text.replace("v1beta1", "v1"))]);
    site.ok("c", &["lock"]);
}

#[test]
fn custom_resource_without_a_definition_is_a_warning() {
    let class = "apiVersion: groupsnapshot.storage.k8s.io/v1\nkind: Class\nmetadata: {name: a}\n";
    let policy = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: a}\n";
    let site = site(&[("shop/class.yaml", class), ("shop/policy.yaml", policy)]);

    let printed = site.fails(0, "c", &["lock"]);
    assert!(printed.contains("shop has objects of groupsnapshot.storage.k8s.io/v1/Class, which no chart"), "{printed}");
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(lock.manifests[0].needs, ["groupsnapshot.storage.k8s.io/v1/Class"]);

    let definition = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: a}\n\
                      spec: {group: groupsnapshot.storage.k8s.io, names: {kind: Class}, versions: [{name: v1}]}\n";
    write(&site, &[("crd.yaml", definition)]);
    site.edit("[[hosts]]", "[[manifests]]\nname = 'crds'\npath = 'crd.yaml'\n[[hosts]]");
    assert!(!site.fails(0, "c", &["lock"]).contains("has objects of"));
}
