//! Manifests from which a complete bundle would be built, and that would not run.

use provision::bundle::Lock;
use provision::core::Digest;
use serde_json::json;

use crate::support::site::{Site, text};

const HEAD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n";

fn site_with(manifest: &str) -> Site {
    let site = Site::new();
    site.edit("[[hosts]]", "[[manifests]]\nname = \"m\"\npath = \"m.yaml\"\n[[hosts]]");
    std::fs::write(site.path("m.yaml"), manifest).unwrap();
    site
}

#[test]
fn pod_that_always_pulls_is_refused_without_a_registry_and_every_remedy_works() {
    let pod = format!("{HEAD}spec: {{containers: [{{image: 'busybox:1.36', imagePullPolicy: Always}}]}}\n");
    let site = site_with(&pod);
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("busybox:1.36 in Pod/a at spec.containers[0].imagePullPolicy: Always"), "{said}");
    assert!(!site.path("bundle.lock.toml").exists());
    let ignore = "ignore_images = [\"docker.io/library/busybox:1.36\"]";
    assert!(said.contains(ignore), "{said}");
    for remedy in [
        ignore,
        "[runtime.mirrors]\n\"docker.io\" = [\"https://mirror.example\"]",
        "[registry]\nmode = \"external\"\nurls = [\"https://registry.example\"]",
    ] {
        let with = format!("{remedy}\n[[hosts]]");
        site.edit("[[hosts]]", &with);
        site.ok("c", &["lock"]);
        site.edit(&with, "[[hosts]]");
    }
    // The bundle of a running cluster stays usable.
    site.ok("c", &["build"]);
    let out = site.bundle("c", &["verify", "bundle", "-i", "inventory.toml"]);
    assert!(out.status.success() && text(&out).contains("imagePullPolicy: Always"), "{}", text(&out));
    std::fs::write(site.path("m.yaml"), pod.replace("Always", "IfNotPresent")).unwrap();
    site.ok("c", &["lock"]);
}

#[test]
fn image_in_three_fields_is_locked_by_its_whole_name() {
    let site =
        site_with(&format!("{HEAD}spec: {{agent: {{repository: docker.io/team, image: agent, version: v1.2.3}}}}\n"));
    site.image("team/agent:v1.2.3");
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(lock.manifests[0].images, ["docker.io/team/agent:v1.2.3"]);
}

#[test]
fn login_page_is_not_locked_as_a_manifest() {
    let site = site_with("");
    site.edit("path = \"m.yaml\"", &format!("url = \"{}/m.yaml\"", site.upstream.base));
    site.upstream.put("/m.yaml", "text/html", "<!DOCTYPE html>\n<html><body>Sign in</body></html>\n");
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("manifest m") && said.contains("not Kubernetes objects"), "{said}");
}

#[test]
fn image_in_keys_with_a_common_prefix_is_locked() {
    let data = "{scanner.repository: docker.io/team/scanner, scanner.tag: 0.7.0, other.tag: '1', db.repository: a/db}";
    let site = site_with(&format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\ndata: {data}\n"));
    site.image("team/scanner:0.7.0");
    site.ok("c", &["lock"]);

    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(lock.manifests[0].images, ["docker.io/team/scanner:0.7.0"]);
}

#[test]
fn artifact_with_platforms_is_refused_when_the_nodes_would_import_it() {
    let site = site_with(&format!("{HEAD}spec: {{plugin: 'docker.io/team/plugin:1.0'}}\n"));
    let manifest = json!({ "schemaVersion": 2, "config": { "mediaType": "application/vnd.plugin+json" } }).to_string();
    let digest = Digest::of(manifest.as_bytes());
    let index = json!({ "manifests": [{ "digest": digest, "platform": { "architecture": "amd64", "os": "linux" } }] });
    let path = "/v2/team/plugin/manifests";
    site.upstream.put(&format!("{path}/{digest}"), "application/vnd.oci.image.manifest.v1+json", manifest);
    site.upstream.put(&format!("{path}/1.0"), "application/vnd.oci.image.index.v1+json", index.to_string());

    let printed = site.fails(3, "c", &["lock"]);
    assert!(printed.contains("is not an image, but an artifact of the type application/vnd.plugin+json"), "{printed}");

    for remedy in ["ignore_images = ['team/plugin:1.0']", "[registry]\nmode = 'external'\nurls = ['https://r.example']"]
    {
        let with = format!("{remedy}\n[[hosts]]");
        site.edit("[[hosts]]", &with);
        site.ok("c", &["lock"]);
        site.edit(&with, "[[hosts]]");
    }
}

#[test]
fn file_with_several_values_of_json_in_utf_16_is_locked_and_verified() {
    let pod = |name: &str| {
        let spec = json!({ "containers": [{ "image": "busybox:1.36" }] });
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name }, "spec": spec })
    };
    let site = site_with("");
    let written = format!("\u{feff}{}\n{}\n", pod("a"), pod("b"));
    std::fs::write(site.path("m.yaml"), written.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();

    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    assert_eq!(lock.manifests[0].named.iter().map(|named| &named.object).collect::<Vec<_>>(), ["Pod/a", "Pod/b"]);

    site.ok("c", &["build"]);
    let printed = site.fails(0, "c", &["verify", "bundle", "-i", "inventory.toml"]);
    assert!(!printed.contains("failed to read"), "{printed}");
}
