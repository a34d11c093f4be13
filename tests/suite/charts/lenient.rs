//! Defects of chart repositories and charts that are not errors, and texts that only look like images.

use provision::bundle::Lock;
use provision::core::Digest;
use serde_json::json;

use crate::support::site::{Site, targz, text};

/// A helm that prints the only template of a chart.
const HELM: &[u8] = b"#!/bin/sh\ntar -xzOf \"$3\" web/templates/all.yaml\n";

const CHART: &str = "\n[[charts]]\nname = \"shop\"\nnamespace = \"prod\"\nversion = \"1.2.3\"\n\
                     source = { repo = \"BASE/stable\", chart = \"web\" }\n";

/// A site whose upstream has a helm, with `more` at the end of its inventory.
fn site_with(more: &str) -> Site {
    Site::with_helm(HELM, "4.2.3", more)
}

fn chart(objects: &str) -> Vec<u8> {
    targz(&[
        ("web/Chart.yaml", b"apiVersion: v2\nname: web\nversion: 1.2.3\n"),
        ("web/templates/all.yaml", objects.as_bytes()),
    ])
}

fn images(site: &Site) -> Vec<String> {
    Lock::load(&site.path("bundle.lock.toml")).unwrap().charts[0].images.clone()
}

const POD: &str = "kind: Pod\nmetadata: {name: p}\nspec: {containers: [{image: 'busybox:1.36'}]}\n";

#[test]
fn invalid_repository_entries_of_other_charts_are_ignored() {
    let site = site_with(CHART);
    let index = |web: &str| {
        format!(
            "apiVersion: v1\nentries:\n  aaa:\n    - {{name: aaa, urls: [x.tgz]}}\n    - null\n    - {{name: aaa, version: 7, \
             urls: 'http://['}}\n    - {{version: 1.0.0, version: 1.0.0}}\n  zzz: broken\n  web:\n    - {{name: web}}\n    \
             - {{name: web, version: 1.2.3, urls: ['{web}']}}\n"
        )
    };
    site.upstream.put("/stable/web.tgz", "application/gzip", chart(POD));
    site.upstream.put("/stable/index.yaml", "text/yaml", index("web.tgz"));
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    site.upstream.put("/stable/index.yaml", "text/yaml", index("http://["));
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("broken URL for web 1.2.3"), "{said}");
}

/// A registry can contain only one chart of a name and version.
#[test]
fn two_charts_with_the_same_name_and_version_are_refused_with_a_registry() {
    let release = |name: &str| format!("\n[[charts]]\nname = \"{name}\"\nsource = {{ path = \"{name}\" }}\n");
    let site = site_with(&(release("one") + &release("two")));
    for name in ["one", "two"] {
        let dir = site.path(name);
        std::fs::create_dir_all(dir.join("templates")).unwrap();
        std::fs::write(dir.join("Chart.yaml"), "apiVersion: v2\nname: web\nversion: 1.2.3\n").unwrap();
        std::fs::write(dir.join("templates/all.yaml"), format!("{POD}# {name}\n")).unwrap();
    }
    // Without a registry, the two charts do not conflict.
    site.ok("c", &["lock"]);
    site.edit("[trust]\n", "[registry]\nmode = \"external\"\nurls = [\"https://registry.example\"]\n[trust]\n");
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("release one (chart web 1.2.3) in default and release two (chart web 1.2.3)"), "{said}");
}

/// An index without digests still determines the URL of the chart.
#[test]
fn login_is_not_sent_unencrypted_to_a_chart_url_from_an_index() {
    let site = site_with(CHART);
    site.publish("web", "1.2.3", POD);
    site.ok("c", &["lock"]);
    let lock = std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    // As if the index had been fetched over HTTPS.
    let edited = lock.replace("index_url = \"http:", "index_url = \"https:");
    assert_ne!(edited, lock);
    std::fs::write(site.path("bundle.lock.toml"), edited).unwrap();
    let host = site.upstream.base.trim_start_matches("http://");
    let login = format!("[sources.auth.\"{host}\"]\nuser = \"me\"\npassword_env = \"TEST_PASSWORD\"\n[trust]\n");
    site.edit("[trust]\n", &login);
    let said = site.fails(3, "c", &["build"]);
    assert!(said.contains("would be sent without encryption"), "{said}");
    // Locks of earlier versions do not contain the URL of an index.
    let old: String = lock.lines().filter(|l| !l.starts_with("index_")).map(|l| format!("{l}\n")).collect();
    assert!(Lock::from_toml(&old, "old").unwrap().charts[0].index_url.is_none());
}

/// Pushes a chart to team/web like `helm push`, and returns the digest of its manifest.
fn push(site: &Site, body: &[u8]) -> Digest {
    let config = b"{\"name\":\"web\"}".as_slice();
    for blob in [body, config] {
        site.upstream.put(&format!("/v2/team/web/blobs/{}", Digest::of(blob)), "application/octet-stream", blob);
    }
    let manifest = json!({
        "schemaVersion": 2,
        "config": { "mediaType": "application/vnd.cncf.helm.config.v1+json", "digest": Digest::of(config).to_string(), "size": config.len() },
        "layers": [{ "mediaType": "application/vnd.cncf.helm.chart.content.v1.tar+gzip", "digest": Digest::of(body).to_string(), "size": body.len() }],
    })
    .to_string();
    let (digest, media_type) = (Digest::of(manifest.as_bytes()), "application/vnd.oci.image.manifest.v1+json");
    for reference in ["1.2.3".to_owned(), digest.to_string()] {
        site.upstream.put(&format!("/v2/team/web/manifests/{reference}"), media_type, manifest.clone());
    }
    digest
}

/// Bitnami's index has URLs like these.
#[test]
fn chart_with_an_oci_url_in_a_repository_index_is_pulled_from_the_registry() {
    let (site, body) = (site_with(CHART), chart(POD));
    let manifest = push(&site, &body);
    for url in ["oci://charts.example/team/web:1.2.3", "oci://charts.example/team/web"] {
        let index = format!("apiVersion: v1\nentries: {{web: [{{name: web, version: 1.2.3, urls: ['{url}']}}]}}\n");
        site.upstream.put("/stable/index.yaml", "text/yaml", index);
        site.ok("c", &["lock"]);
        let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
        assert_eq!(
            (lock.charts[0].source.as_str(), &lock.charts[0].sha256),
            ("oci://charts.example/team/web", &Digest::of(&body))
        );
        assert_eq!(lock.charts[0].manifest.as_ref(), Some(&manifest));
        site.ok("fresh", &["build"]);
        site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    }
}

/// The registry has both charts. The lock pins the manifest of one chart and the content of the other.
#[test]
fn chart_that_is_not_in_the_pinned_manifest_is_refused_by_build() {
    let site = site_with(
        &CHART.replace("{ repo = \"BASE/stable\", chart = \"web\" }", "{ oci = \"oci://charts.example/team/web\" }"),
    );
    let (locked, other) = (chart(POD), chart(&format!("{POD}# other\n")));
    push(&site, &other);
    push(&site, &locked);
    site.ok("c", &["lock"]);
    let lock = std::fs::read_to_string(site.path("bundle.lock.toml")).unwrap();
    let edited = lock.replace(&Digest::of(&locked).to_string(), &Digest::of(&other).to_string());
    assert_ne!(edited, lock);
    std::fs::write(site.path("bundle.lock.toml"), edited).unwrap();
    let said = site.fails(3, "c", &["build"]);
    assert!(said.contains("does not contain the chart") && said.contains("Hint:"), "{said}");
}

#[test]
fn policy_patterns_and_gateway_placeholders_are_not_treated_as_images() {
    let site = site_with(CHART);
    let policy = "apiVersion: kyverno.io/v1\nmetadata: {name: a}\nkind: ClusterPolicy\n\
                  spec: {rules: [{validate: {pattern: {spec: {containers: [{image: 'eu.foo.io/* | bar.io/*'}]}}}}]}\n";
    let gateway = "kind: Deployment\nspec: {template: {spec: {containers: [{name: istio-proxy, image: auto}]}}}\n";
    site.publish("web", "1.2.3", &format!("{POD}---\n{policy}---\n{gateway}"));
    std::fs::write(site.path("policy.yaml"), policy).unwrap();
    let inventory = std::fs::read_to_string(site.path("inventory.toml")).unwrap();
    let more = "[[manifests]]\nname = \"policy\"\npath = \"policy.yaml\"\n";
    std::fs::write(site.path("inventory.toml"), inventory + more).unwrap();
    site.ok("c", &["lock"]);
    assert_eq!(images(&site), ["docker.io/library/busybox:1.36"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
}

#[test]
fn invalid_image_is_reported_with_its_position_and_can_be_ignored() {
    let site = site_with(CHART);
    let objects = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: front}\n\
                   spec: {template: {spec: {initContainers: [{image: 'busybox:1.36'}, {image: 'IMAGE'}]}}}\n";
    let place = "Deployment/front at spec.template.spec.initContainers[1].image";
    // A text that is not a reference, and an image that no registry has.
    for (image, said_of) in [("<fill me in>", "shop in prod"), ("no/such:1", "release shop (chart web 1.2.3) in prod")]
    {
        site.publish("web", "1.2.3", &objects.replace("IMAGE", image));
        let said = site.fails(if image.contains('<') { 3 } else { 1 }, "c", &["lock"]);
        assert!(said.contains(place) && said.contains(said_of) && said.contains("ignore_images = ["), "{said}");
        site.edit("name = \"shop\"\n", &format!("name = \"shop\"\nignore_images = [\"{image}\"]\n"));
        site.ok("c", &["lock", "--accept-changed", "shop"]);
        assert_eq!(images(&site), ["docker.io/library/busybox:1.36"]);
        site.ok("c", &["lock", "--update", "shop"]);
        site.ok("c", &["build"]);
        site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
        // An image that is not ignored any more is needed again, as the helm in the bundle shows.
        site.edit(&format!("ignore_images = [\"{image}\"]\n"), "");
        let out = site.bundle("c", &["verify", "bundle", "-i", "inventory.toml"]);
        let said = text(&out);
        assert!(
            !out.status.success() && (said.contains(place) || said.contains("image docker.io/no/such:1")),
            "{said}"
        );
    }
    // The same for raw manifests.
    let site = site_with("\n[[manifests]]\nname = \"m\"\npath = \"m.yaml\"\n");
    for (image, code) in [("<fill me in>", 3), ("no/such:1", 1)] {
        std::fs::write(site.path("m.yaml"), objects.replace("IMAGE", image)).unwrap();
        let said = site.fails(code, "c", &["lock"]);
        assert!(said.contains(place) && said.contains("manifest m") && said.contains("ignore_images = ["), "{said}");
        site.edit("name = \"m\"\n", &format!("name = \"m\"\nignore_images = [\"{image}\"]\n"));
        site.ok("c", &["lock"]);
        site.ok("c", &["build"]);
        site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
        site.edit(&format!("ignore_images = [\"{image}\"]\n"), "");
        let said = site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]);
        assert!(said.contains("manifest m as the inventory names it"), "{said}");
    }
}
