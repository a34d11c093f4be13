//! Tests that a blob cannot be replaced between its verification and its use.

use std::path::Path;

use super::*;
use crate::bundle::sample::swapping;
use crate::bundle::store::manifest::{BUNDLE_FORMAT, BlobRef, Verified};

/// The archive of a helm that renders a pod with this image.
fn helm(image: &str) -> Vec<u8> {
    let script = format!("#!/bin/sh\nprintf 'kind: Pod\\nspec: {{containers: [{{image: %s}}]}}\\n' {image}\n");
    let mut tar = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    let mut header = tar::Header::new_gnu();
    header.set_size(script.len() as u64);
    header.set_mode(0o755);
    let written = tar.append_data(&mut header, "linux-amd64/helm", script.as_bytes());
    written.and_then(|()| tar.into_inner()?.finish()).unwrap_or_else(|e| panic!("{e}"))
}

fn write(path: &Path, body: &[u8]) {
    std::fs::create_dir_all(path.parent().unwrap_or(path))
        .and_then(|()| std::fs::write(path, body))
        .unwrap_or_else(|e| panic!("{e}"));
}

/// A bundle with this helm and a chart, and an inventory whose values differ from the locked ones.
fn site(dir: &Path, helm: &[u8]) -> (Inventory, Bundle) {
    let (helm_digest, chart) = (Digest::of(helm), Digest::of(b"chart"));
    let artifact = Artifact {
        kind: ArtifactKind::Archive,
        name: "helm".into(),
        version: "4.2.3".into(),
        arch: Arch::from_uname(std::env::consts::ARCH),
        digest: helm_digest.clone(),
        size: helm.len() as u64,
        source: String::new(),
        verified: Verified::LockOnly,
        manifest: helm_digest.clone(),
        blobs: vec![BlobRef { digest: helm_digest.clone(), size: helm.len() as u64, media_type: String::new() }],
        members: Vec::new(),
    };
    let addon = Addon {
        kind: ArtifactKind::Chart,
        namespace: "default".into(),
        name: "web".into(),
        version: "1.0.0".into(),
        digest: chart.clone(),
        inputs: Digest::of(b"other"),
        images: Vec::new(),
        apis: Vec::new(),
        needs: Vec::new(),
        named: Vec::new(),
    };
    let manifest = BundleManifest {
        format_version: BUNDLE_FORMAT,
        kubernetes: "1.36.2".into(),
        lock: Digest::of(b""),
        serial: 0,
        git: Vec::new(),
        chain: Vec::new(),
        artifacts: vec![artifact],
        addons: vec![addon],
    };
    write(&dir.join("bundle.json"), manifest.to_canonical_json().as_bytes());
    write(&dir.join("blobs/sha256").join(helm_digest.hex()), helm);
    write(&dir.join("blobs/sha256").join(chart.hex()), b"chart");
    let more = "[[charts]]\nname = \"web\"\nsource = { path = \"charts/web\" }\n";
    let text = format!("{}\n{more}", crate::inventory::SAMPLE);
    let inv = crate::inventory::parse(&text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
    (inv, Bundle::open(dir).unwrap_or_else(|e| panic!("{}", e.report())))
}

/// The path returns another helm when it is opened a second time.
#[test]
fn executed_helm_is_the_verified_one_when_its_blob_is_replaced() {
    let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
    let (good, evil) = (helm("good:1"), helm("evil:1"));
    let (inv, bundle) = site(dir.path(), &good);
    let path = dir.path().join("blobs/sha256").join(Digest::of(&good).hex());
    swapping(&path, good.leak(), evil.leak());
    let known = known_addons(&inv, &bundle).unwrap_or_else(|e| panic!("{}", e.report()));
    assert_eq!(known[0].images, ["docker.io/library/good:1"]);
}

#[test]
fn damaged_helm_is_not_run() {
    let dir = tempfile::tempdir().unwrap_or_else(|e| panic!("{e}"));
    let (good, evil) = (helm("good:1"), helm("evil:1"));
    let (inv, bundle) = site(dir.path(), &good);
    let path = dir.path().join("blobs/sha256").join(Digest::of(&good).hex());
    write(&path, &[evil, vec![0; good.len()]].concat()[..good.len()]);
    let said = known_addons(&inv, &bundle).map(drop).map_err(|e| e.report()).err().unwrap_or_default();
    assert!(said.contains("hashes to") && said.contains("bundle verify"), "{said}");
}
