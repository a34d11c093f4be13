//! A bundle for hosts of another architecture than that of the machine that builds it.
#![cfg(target_arch = "x86_64")]

use provision::bundle::{ArtifactKind, Bundle, Lock};
use provision::core::Digest;
use provision::inventory::Arch;
use serde_json::{Value, json};

use crate::support::site::{Site, targz};

const OCI: &str = "application/vnd.oci.image";

/// Publishes a file, and its digest in the file `sums`.
fn publish(site: &Site, path: &str, sums: &str, body: &[u8]) {
    let name = path.rsplit('/').next().unwrap();
    site.upstream.put(sums, "text/plain", format!("{}  {name}\n", Digest::of(body).hex()));
    site.upstream.put(path, "application/octet-stream", body);
}

/// Publishes an image for both architectures.
fn publish_image(site: &Site, repository: &str, tag: &str) {
    let put = |place: &str, kind: &str, body: Vec<u8>| {
        let (digest, kind) = (Digest::of(&body), format!("{OCI}.{kind}"));
        let descriptor = json!({ "mediaType": kind, "digest": digest.to_string(), "size": body.len() });
        site.upstream.put(&format!("/v2/{repository}/{place}/{digest}"), &kind, body);
        descriptor
    };
    let manifests = ["amd64", "arm64"].map(|arch| {
        let platform = json!({ "architecture": arch, "os": "linux" });
        let config = put("blobs", "config.v1+json", platform.to_string().into());
        let layer = put("blobs", "layer.v1.tar+gzip", targz(&[(arch, repository.as_bytes())]));
        let kind = format!("{OCI}.manifest.v1+json");
        let manifest = json!({ "schemaVersion": 2, "mediaType": kind, "config": config, "layers": [layer] });
        let mut descriptor: Value = put("manifests", "manifest.v1+json", manifest.to_string().into());
        descriptor["platform"] = platform;
        descriptor
    });
    let kind = format!("{OCI}.index.v1+json");
    let index = json!({ "schemaVersion": 2, "mediaType": kind, "manifests": manifests }).to_string();
    put("manifests", "index.v1+json", index.clone().into());
    site.upstream.put(&format!("/v2/{repository}/manifests/{tag}"), &kind, index);
}

/// A site whose upstream has for arm64 all that it has for amd64, and both programs of a release.
fn site_with_arm64() -> Site {
    let site = Site::new();
    site.ok("c", &["lock"]);
    let lock = Lock::load(&site.path("bundle.lock.toml")).unwrap();
    std::fs::remove_file(site.path("bundle.lock.toml")).unwrap();
    for file in &lock.files {
        let local = |url: &str| url.strip_prefix(&site.upstream.base).unwrap().replace("amd64", "arm64");
        let (path, sums) = (local(&file.url), local(file.checksum_url.as_ref().unwrap()));
        let members = ["bin/containerd", "./bridge", "etcd-v3-linux-arm64/etcdctl", "etcd-v3-linux-arm64/etcdutl"];
        let body = targz(&members.map(|name| (name, file.name.as_bytes())));
        publish(&site, &path, &sums, &body);
        if !sums.contains("arm64") {
            let line = |digest: &Digest, url: &str| format!("{}  {}\n", digest.hex(), url.rsplit('/').next().unwrap());
            site.upstream.put(&sums, "text/plain", line(&file.sha256, &file.url) + &line(&Digest::of(&body), &path));
        }
    }
    for image in &lock.images {
        let (repository, tag) = image.name.split_once('/').unwrap().1.split_once(':').unwrap();
        publish_image(&site, repository, tag);
    }
    for arch in ["amd64", "arm64"] {
        let path = format!("/release/v{}/provision-linux-{arch}", env!("CARGO_PKG_VERSION"));
        publish(&site, &path, &format!("{path}.sha256"), arch.as_bytes());
    }
    site
}

#[test]
fn hints_lead_to_a_bundle_for_arm64_with_the_program_for_arm64() {
    let site = site_with_arm64();
    site.edit("[endpoint]\n", "arch = [\"arm64\"]\n[endpoint]\n");
    let said = site.fails(1, "c", &["lock"]);
    assert!(said.contains("add \"amd64\" to cluster.arch"), "{said}");
    site.edit("[\"arm64\"]\n", "[\"arm64\", \"amd64\"]\n[registry]\nmode = \"builtin\"\nhosts = [\"a\"]\n");
    let said = site.fails(3, "c", &["lock"]);
    assert!(said.contains("set sources.provision"), "{said}");
    site.edit("[sources]\n", &format!("[sources]\nprovision = \"{}/release\"\n", site.upstream.base));
    site.ok("c", &["lock"]);
    site.ok("c", &["build"]);
    site.ok("c", &["verify", "bundle", "-i", "inventory.toml"]);
    let bundle = Bundle::open(&site.path("bundle")).unwrap();
    let program = bundle.manifest().find(ArtifactKind::Binary, "provision", Arch::Arm64).unwrap();
    assert_eq!(program.digest, Digest::of(b"arm64"));
}
