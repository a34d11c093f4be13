//! The second bundle and the later ones.

use provision::bundle::Lock;
use provision::core::Digest;
use serde_json::{Value, json};

use super::KUBELET;
use crate::support::server::Server;
use crate::support::site::{Site, targz, text, tree};

const SETTINGS: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: first}\n";

fn lock(site: &Site) -> Lock {
    Lock::load(&site.path("bundle.lock.toml")).unwrap()
}

fn site_with(tables: &str) -> Site {
    let site = Site::new();
    site.edit("[[hosts]]", &format!("{tables}\n[[hosts]]"));
    site
}

#[test]
fn new_image_changes_one_pin_and_needs_only_its_own_source() {
    let site = site_with("[images]\nnames = ['shop/web:1']");
    site.image("shop/web:1");
    site.image("shop/web:2");
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);

    site.image_with("library/haproxy:3.2", b"the tag has moved");
    site.edit("web:1", "web:2");
    let before = site.upstream.log().len();
    let printed = site.fails(0, "c", &["lock", "--keep"]);
    site.ok("c", &["build"]);

    assert!(printed.contains("1 -> 2") && !printed.contains("haproxy"), "{printed}");
    assert!(!lock(&site).to_toml().unwrap().contains("web:1"));
    let requests = &site.upstream.log()[before..];
    assert!(requests.iter().all(|request| request.contains("shop/web")), "{requests:?}");
    assert!(site.fails(0, "c", &["lock"]).contains("~ image    amd64  docker.io/library/haproxy"));
}

#[test]
fn earlier_bundle_replaces_an_upstream_that_has_withdrawn_everything() {
    let more = "[[charts]]\nname = 'shop'\nversion = '1.0.0'\nsource = { repo = 'BASE/stable', chart = 'shop' }\n\
                [[charts]]\nname = 'db'\nversion = '2.0.0'\nsource = { oci = 'oci://charts.example/db' }\n\
                [[manifests]]\nname = 'settings'\nurl = 'BASE/settings.yaml'\n";
    let site = Site::with_helm(b"#!/bin/sh\n", "4.2.3", more);
    site.publish("shop", "1.0.0", "");
    crate::charts::push(&site, "db", "2.0.0", &targz(&[("db/Chart.yaml", b"name: db\nversion: 2.0.0\n")]));
    site.upstream.put("/settings.yaml", "text/yaml", SETTINGS);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    let first = lock(&site);

    for request in site.upstream.log() {
        site.upstream.fail(request.split(' ').nth(1).unwrap(), &[super::Fault::Status(404); 20]);
    }
    assert!(site.fails(1, "new", &["build", "-o", "next"]).contains("name an earlier bundle that has it"));

    assert!(site.fails(0, "new", &["lock", "--keep", "--from", "bundle"]).contains("keeps its locked chart"));
    assert_eq!(lock(&site), first);
    site.ok("other", &["build", "--from", "bundle", "-o", "next"]);
    assert_eq!(tree(&site.path("next")), tree(&site.path("bundle")));

    let blob = site.path("next/blobs/sha256").join(first.manifests[0].sha256.hex());
    std::fs::remove_file(&blob).unwrap();
    std::fs::write(blob, "other bytes").unwrap();
    assert!(site.fails(3, "empty", &["build", "--from", "next"]).contains("of next is damaged"));
}

#[test]
fn other_bytes_of_a_locked_version_are_refused_until_they_are_accepted() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let first = lock(&site);
    site.upstream.put(&format!("{KUBELET}.sha256"), "text/plain", Digest::of(b"other").hex());

    for args in [&["lock"][..], &["lock", "--update", "files"], &["lock", "--accept-changed", "kubectl"]] {
        assert!(site.fails(5, "c", args).contains("--accept-changed kubelet"));
    }
    assert_eq!(lock(&site), first);
    assert!(site.fails(0, "c", &["lock", "--accept-changed", "kubelet"]).contains("1 changed"));
}

#[test]
fn lock_that_cannot_be_read_is_not_replaced() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let path = site.path("bundle.lock.toml");
    let good = std::fs::read_to_string(&path).unwrap();

    for broken in [
        good.replacen("serial", "<<<<<<< HEAD\nserial = 1\n=======\nserial", 1),
        good.replacen("format_version = 1", "format_version = 9", 1),
        String::new(),
    ] {
        std::fs::write(&path, &broken).unwrap();
        assert!(site.fails(3, "c", &["lock"]).contains("remove the file"));
        assert_eq!(std::fs::read_to_string(&path).unwrap(), broken);
    }

    std::fs::remove_file(&path).unwrap();
    site.ok("c", &["lock"]);
}

#[test]
fn lock_of_another_cluster_is_set_aside() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let first = lock(&site);

    site.edit("name = \"t\"", "name = \"other\"");
    site.edit("\"haproxy\"", "\"first-node\"");
    assert!(site.fails(0, "c", &["lock"]).contains("was the lock of cluster t"));
    assert_eq!(Lock::load(&site.path(&format!("bundle.lock.t-{}.toml", first.serial))).unwrap(), first);
}

#[test]
fn directory_of_manifests_is_compared_with_the_lock_and_the_bundle() {
    let site = site_with("[[manifests]]\nname = 'shop'\npath = 'shop'");
    std::fs::create_dir_all(site.path("shop/more")).unwrap();
    assert!(site.fails(3, "c", &["lock"]).contains("has no manifests"));

    std::fs::write(site.path("shop/a.yaml"), SETTINGS).unwrap();
    std::fs::write(site.path("shop/README.md"), "[").unwrap();
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);

    std::fs::write(site.path("shop/more/b.yml"), SETTINGS.replace("first", "second")).unwrap();
    assert!(site.fails(3, "c", &["build"]).contains("lock --keep"));
    let verified = site.command("c", &["verify", "bundle"]).env("PROVISION_INVENTORY", "inventory.toml").output();
    assert!(text(&verified.unwrap()).contains("shop differs from its copy"));
    assert!(site.fails(0, "c", &["lock", "--keep"]).contains("1 changed"));
}

#[test]
fn lock_warns_of_claims_without_storage_and_of_pods_that_will_be_refused() {
    let site =
        site_with("[security]\nprofile = 'hardened'\nencryption = 'e'\n[[manifests]]\nname = 'db'\npath = 'db.json'");
    let pod = json!({ "containers": [{ "name": "db", "image": "busybox:1.36" }] });
    let spec = json!({ "template": { "spec": pod }, "volumeClaimTemplates": [{}] });
    let set = json!({ "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": { "name": "db" }, "spec": spec });
    std::fs::write(site.path("db.json"), set.to_string()).unwrap();

    let printed = site.fails(0, "c", &["lock"]);
    assert!(printed.contains("platform.storage") && printed.contains("refuse the pods of StatefulSet/db"), "{printed}");
    site.edit("encryption =", "pod_security = 'baseline'\nencryption =");
    assert!(!site.fails(0, "c", &["lock"]).contains("Pod Security"));
}

#[test]
fn outdated_names_the_lines_for_final_releases_and_what_it_could_not_read() {
    let site = Site::new();
    site.ok("c", &["lock"]);
    site.edit("/containerd\"", "/containerd/releases/download\"");
    let tags =
        ["2.0.0", "2.0.9", "2.0.10", "2.0.10^{}", "2.1.0-rc.1", "2.2.0"].map(|tag| format!("3f refs/tags/v{tag}\n"));
    for (path, body) in [
        ("/k8s/stable-1.36.txt", "v1.36.8"),
        ("/k8s/stable-1.37.txt", "v1.37.4\n"),
        ("/containerd/info/refs", &tags.concat()),
        ("/containerd/info/refs?service=git-upload-pack", &tags.concat()),
        ("/containerd/v2.0.10/containerd-2.0.10-linux-amd64.tar.gz", "a file"),
        ("/runc/", "<a href=\"v1.0.0/\">"),
    ] {
        site.upstream.put(path, "text/plain", body);
    }

    let out = site.bundle("c", &["outdated", "--format", "json"]);
    let parts = serde_json::from_slice::<Value>(&out.stdout).unwrap()["parts"].as_array().unwrap().clone();
    let lines: Vec<&Value> =
        parts.iter().flat_map(|part| part["updates"].as_array().unwrap()).map(|one| &one["line"]).collect();
    assert_eq!(lines, ["version = \"1.36.8\"", "version = \"1.37.4\"", "containerd_version = \"2.0.10\""]);
    assert!(parts[2]["error"].is_null() && parts[3]["error"].is_string() && out.status.code() == Some(1), "{parts:?}");
}

#[test]
fn outdated_orders_the_versions_of_charts_like_semver() {
    let site =
        Site::with_helm(b"#!/bin/sh\n", "4.2.3", "[[charts]]\nname = 'shop'\nversion = '1.0.0'\nsource = SOURCE\n");
    let repository = format!("{{ repo = '{}/stable', chart = 'shop' }}", site.upstream.base);
    site.edit("SOURCE", &repository);
    site.publish("shop", "1.0.0", "");
    site.ok("c", &["lock"]);
    let (mut pinned, inventory) = (lock(&site), std::fs::read_to_string(site.path("inventory.toml")).unwrap());

    for (locked, listed, expected) in [
        ("1.0.0", &["1.0.0", "1.1.0+up2.4", "1.2.0-rc.1"][..], &["1.1.0+up2.4"][..]),
        ("1.0.0+up1", &["1.0.0+up2", "1.0.1+up1", "v2.0.0"], &["1.0.1+up1", "v2.0.0"]),
        ("1.0.0-rc.1", &["1.0.0-rc.2", "1.0.0", "1.1.0-rc.1"], &["1.0.0"]),
        ("1.0.0-rc.2", &["0.9.0", "1.0.0-beta.11", "1.0.0-rc.9", "1.0.0-rc.10"], &["1.0.0-rc.10"]),
        ("1.0.0", &["1.0.0+up2", "1.0.1-rc.1"], &[]),
    ] {
        pinned.charts[0].version = locked.into();
        std::fs::write(site.path("bundle.lock.toml"), pinned.to_toml().unwrap()).unwrap();
        let entries: Vec<Value> =
            listed.iter().map(|version| json!({ "version": version, "urls": ["a.tgz"] })).collect();
        site.upstream.put("/stable/index.yaml", "text/yaml", json!({ "entries": { "shop": entries } }).to_string());
        let tags: Vec<String> = listed.iter().map(|version| version.replace('+', "_")).collect();
        site.upstream.put("/v2/shop/tags/list", "application/json", json!({ "tags": tags }).to_string());

        for source in [repository.as_str(), "{ oci = 'oci://charts.example/shop' }"] {
            std::fs::write(site.path("inventory.toml"), inventory.replace(&repository, source)).unwrap();
            let out = site.bundle("c", &["outdated", "--format", "json"]);
            let report: Value = serde_json::from_slice(&out.stdout).unwrap();
            let chart = report["parts"].as_array().and_then(|parts| parts.last()).unwrap_or_else(|| panic!("{report}"));

            let versions: Vec<&Value> =
                chart["updates"].as_array().unwrap().iter().map(|one| &one["version"]).collect();
            assert!(versions == expected && chart["error"].is_null(), "{locked}: {chart}");
        }
    }
}

#[test]
fn registry_behind_a_redirect_gets_its_own_token_and_no_password() {
    let site = site_with("[images]\nnames = ['registry.istio.io/release/pilot:1']");
    let (other, path) = (Server::start(), "/v2/istio/pilot/manifests/1");
    let entry = json!({ "digest": Digest::of(b""), "platform": { "architecture": "amd64", "os": "linux" } });
    other.put(path, "application/vnd.oci.image.index.v1+json", json!({ "manifests": [entry] }).to_string());
    other.put("/anonymous?scope=repository%3Aistio%2Fpilot%3Apull", "application/json", r#"{"token":"t0k3n"}"#);
    let challenge = format!("WWW-Authenticate: Bearer realm=\"{}/anonymous\"\r\n", other.base).leak();
    other.fail(path, &[super::Fault::Said(401, challenge, "")]);
    site.upstream.move_to(path, &format!("{}{path}", other.base));

    site.ok("c", &["lock", "--debug-log", "debug.log"]);
    let logins: Vec<String> = other.logins().into_iter().filter_map(|(_, login)| login).collect();
    assert_eq!(logins, ["Bearer t0k3n"]);
    let log = std::fs::read_to_string(site.path("debug.log")).unwrap();
    assert!(log.contains("status=401") && !log.contains("t0k3n") && !log.contains('?'), "{log}");
}

#[test]
fn version_of_the_inventory_that_lacks_a_security_fix_is_a_warning() {
    let site = Site::new();
    assert!(site.fails(0, "c", &["lock"]).contains("warning: runc 1.0.0 lacks the security fixes of 1.3.7"));

    let inv = provision::inventory::load(&site.path("inventory.toml")).unwrap().inventory;
    for (containerd, runc, etcd, expected) in [
        ("2.3.9", "1.3.7", "3.6.14-0", &[][..]),
        ("1.7.36", "1.5.0", "3.7.1-0", &[]),
        ("2.3.9", "1.3.0", "3.6.16-0", &["runc 1.3.0 lacks the security fixes of 1.3.7"]),
        ("2.1.4", "1.4.0", "3.6.8-0", &["of 2.3.9", "of 1.4.5", "of 3.6.14: change or remove `etcd.image_tag`"]),
    ] {
        let mut inv = inv.clone();
        inv.runtime.containerd_version = Some(containerd.into());
        inv.runtime.runc_version = Some(runc.into());
        inv.etcd.image_tag = Some(etcd.into());

        let warnings = provision::bundle::unfixed_versions(&inv);
        assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
        assert!(warnings.iter().zip(expected).all(|(warning, part)| warning.contains(part)), "{warnings:?}");
    }
}
