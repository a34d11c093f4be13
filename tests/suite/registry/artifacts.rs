//! An OCI artifact crosses the gap: oras pushes it upstream, and pulls the same bytes at the site.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use provision::bundle::{ArtifactKind, Bundle};
use provision::core::Digest;
use serde_json::{Value, json};

use super::running::{docker_registry, must, serve_dir};
use crate::support::memory::{passed_in_own_process, peak_mib};
use crate::support::site::Site;

const MODEL: &str = "models.example/shop/llm:1";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

fn with_artifacts(site: &Site, names: &str) {
    site.edit("[[hosts]]", &format!("[images]\nartifacts = [{names}]\n[[hosts]]"));
}

/// `PROVISION_TEST_LAYER_MIB` changes the size of the layer.
#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn oras_pulls_the_bytes_of_a_large_artifact_that_no_command_has_kept_in_memory() {
    if passed_in_own_process() {
        return;
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/oras.sh");
    let oras = must("ca-certificates", &[&script.to_string_lossy()]).trim().to_owned();
    let (site, dirs) = (Site::new(), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    let [upstream, of_site] = dirs.each_ref().map(|dir| docker_registry(dir.path(), "", ""));

    let mib: u64 = std::env::var("PROVISION_TEST_LAYER_MIB").map_or(256, |mib| mib.parse().unwrap());
    let mut weights = File::create(site.path("weights")).unwrap();
    weights.write_all(b"weights").and_then(|()| weights.set_len(mib << 20)).unwrap();
    let mut push = Command::new(&oras);
    push.args(["push", "--plain-http", "--artifact-type", "application/vnd.example.model"]);
    push.args([&format!("{}/shop/llm:1", upstream.address), "weights"]).current_dir(site.path(""));
    assert!(push.output().unwrap().status.success());

    let mirror = format!("[sources.registries]\n\"models.example\" = \"http://{}\"\n", upstream.address);
    site.edit("[sources.registries]\n", &mirror);
    with_artifacts(&site, &format!("\"{MODEL}\""));
    site.ok("cache", &["lock"]);

    let inventory = ["-i", "inventory.toml"];
    let push = ["push", &of_site.address, "--plain-http"];
    let peaks =
        [&["build"][..], &["verify", "bundle"], &push].map(|args| peak_mib(&site, &[args, &inventory].concat()));

    let served = serve_dir(&site.path("bundle"), &["--plain-http"]);
    for registry in [&of_site.address, &served.address] {
        let to = tempfile::tempdir().unwrap();
        must(
            "oras",
            &[&oras, "pull", "--plain-http", &format!("{registry}/{MODEL}"), "-o", &to.path().to_string_lossy()],
        );
        must(
            "diffutils",
            &["cmp", &site.path("weights").to_string_lossy(), &to.path().join("weights").to_string_lossy()],
        );
    }

    println!(
        "peak MiB with a layer of {mib} MiB: {peaks:?} for build, verify and push, {} for serve",
        served.peak_mib()
    );
    assert!(peaks.iter().all(|peak| *peak < 64) && served.peak_mib() < 128, "{peaks:?} {}", served.peak_mib());
}

#[test]
fn artifact_keeps_its_pin_and_is_no_image() {
    let site = Site::new();
    let publish = |content: &str| {
        publish_artifact(&site, "shop/llm", "1", content);
        site.path("bundle/blobs/sha256").join(Digest::of(content.as_bytes()).hex())
    };

    let first = publish("{}");
    site.edit("[[hosts]]", "[images]\nnames = [\"shop/llm:1\"]\n[[hosts]]");
    assert!(site.fails(3, "c", &["lock"]).contains("list it in `artifacts` of [images]"));
    site.edit("names = [", "artifacts = [");
    site.ok("c", &["lock"]);

    let second = publish("{ }");
    for (args, carried) in [(&["lock", "--keep"][..], &first), (&["lock", "--update", "docker.io/shop/llm"], &second)] {
        site.ok("c", args);
        site.ok("c", &["build"]);
        assert!(carried.exists(), "{args:?}");
    }

    site.edit("shop/llm:1", "shop/other:1");
    assert!(
        site.fails(3, "c", &["verify", "bundle", "-i", "inventory.toml"]).contains("artifact docker.io/shop/other:1")
    );
}

/// Publishes an artifact with one file, and returns the descriptor of its manifest.
fn publish_artifact(site: &Site, repository: &str, tag: &str, content: &str) -> Value {
    let digest = Digest::of(content.as_bytes());
    site.upstream.put(&format!("/v2/{repository}/blobs/{digest}"), "application/octet-stream", content);
    let blob = json!({ "mediaType": "application/vnd.example.model", "digest": digest, "size": content.len() });
    let manifest = json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": blob, "layers": [blob] });
    publish_manifest(site, repository, tag, &manifest)
}

fn publish_manifest(site: &Site, repository: &str, tag: &str, manifest: &Value) -> Value {
    let (media_type, text) = (manifest["mediaType"].as_str().unwrap(), manifest.to_string());
    let digest = Digest::of(text.as_bytes());
    for reference in [tag, &digest.to_string()] {
        site.upstream.put(&format!("/v2/{repository}/manifests/{reference}"), media_type, text.clone());
    }
    json!({ "mediaType": media_type, "digest": digest, "size": text.len() })
}

fn publish_index(site: &Site, tag: &str, manifests: &[Value]) -> Value {
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": manifests });
    publish_manifest(site, "plugins/audit", tag, &index)
}

#[test]
#[ignore = "needs root or packages: tests/run --cluster"]
fn index_of_artifacts_reaches_the_site_with_the_artifact_of_each_platform() {
    let (site, dir) = (Site::new(), tempfile::tempdir().unwrap());
    let parts = ["amd64", "arm64"].map(|arch| {
        let mut part = publish_artifact(&site, "plugins/audit", arch, &format!("\"{arch}\""));
        part["platform"] = json!({ "os": "linux", "architecture": arch });
        part
    });
    let index = publish_index(&site, "1", &parts);
    with_artifacts(&site, "\"plugins/audit:1\"");

    let of_site = docker_registry(dir.path(), "", "");
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["push", &of_site.address, "--plain-http", "-i", "inventory.toml"]);

    let served = serve_dir(&site.path("bundle"), &["--plain-http"]);
    for registry in [&of_site.address, &served.address] {
        let get = |path: &str| {
            let url = format!("http://{registry}/v2/docker.io/plugins/audit/{path}");
            must("curl", &["curl", "-fsS", "-H", &format!("Accept: {INDEX}, {MANIFEST}"), &url])
        };
        assert_eq!(json!(Digest::of(get("manifests/1").as_bytes())), index["digest"]);

        for (part, content) in parts.iter().zip(["\"amd64\"", "\"arm64\""]) {
            let manifest: Value =
                serde_json::from_str(&get(&format!("manifests/{}", part["digest"].as_str().unwrap()))).unwrap();
            assert_eq!(get(&format!("blobs/{}", manifest["layers"][0]["digest"].as_str().unwrap())), content);
        }
    }
}

#[test]
fn index_of_an_index_is_refused_with_the_name_that_builds() {
    let site = Site::new();
    let inner = publish_index(&site, "inner", &[publish_artifact(&site, "plugins/audit", "a", "{}")]);
    publish_index(&site, "1", std::slice::from_ref(&inner));
    with_artifacts(&site, "\"plugins/audit:1\"");
    site.ok("c", &["lock"]);

    let name = format!("plugins/audit@{}", inner["digest"].as_str().unwrap());
    assert!(site.fails(3, "c", &["build"]).contains(&name));

    site.edit("plugins/audit:1", &name);
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
}

#[test]
fn artifact_that_a_pod_mounts_or_names_in_a_uri_is_bundled_once() {
    let pod = "kind: Pod\napiVersion: v1\nmetadata: {name: a, namespace: ml}\n\
               spec: {containers: [{image: 'busybox:1.36'}], volumes: [{name: m, image: {reference: 'shop/llm:1'}}]}\n";
    let service = "kind: InferenceService\napiVersion: serving.kserve.io/v1beta1\nmetadata: {name: a, namespace: ml}\n\
                   spec: {predictor: {model: {storageUri: 'oci://docker.io/shop/llm:1'}}}\n";

    for object in [pod, service] {
        let site = Site::new();
        publish_artifact(&site, "shop/llm", "1", "{}");
        std::fs::write(site.path("m.yaml"), object).unwrap();
        site.edit("[[hosts]]", "[[manifests]]\nname = 'm'\npath = 'm.yaml'\n[[hosts]]");
        assert!(site.fails(3, "c", &["lock"]).contains("list it in `artifacts` of [images]"), "{object}");

        with_artifacts(&site, "\"shop/llm:1\"");
        site.ok("c", &["lock"]);
        site.ok("c", &["build"]);
        site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);

        let bundle = Bundle::open(&site.path("bundle")).unwrap();
        let of_model = bundle.manifest().artifacts.iter().filter(|artifact| artifact.name.contains("shop/llm"));
        assert_eq!(of_model.map(|artifact| artifact.kind).collect::<Vec<_>>(), [ArtifactKind::Oci]);
    }
}
