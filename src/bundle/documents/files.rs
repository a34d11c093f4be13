//! The documents of a bundle: bills of materials and provenance. The build writes them, `bundle verify` checks them.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;

use super::licences::Labels;
use super::provenance::{Provenance, provenance, provenance_problems};
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::form::Item;
use crate::bundle::sbom::{cyclonedx, same_facts, spdx};
use crate::bundle::store::manifest::ArtifactKind;
use crate::bundle::store::reader::Bundle;
use crate::core::Digest;
use crate::core::error::{Context as _, Result};
use crate::inventory::Sources;

const CYCLONEDX: &str = "sbom.cdx.json";
const SPDX: &str = "sbom.spdx.json";
pub(in crate::bundle) const PROVENANCE: &str = "provenance.json";
/// The files whose digests are in the provenance.
pub(in crate::bundle) const SUBJECTS: [&str; 4] = ["bundle.json", "index.json", CYCLONEDX, SPDX];

/// The OCI label and annotation for the licences of an image.
const LICENCES: &str = "org.opencontainers.image.licenses";
/// The largest manifest or config of an image that is searched for its label, in bytes.
const MAX_DOCUMENT: u64 = 4 << 20;
/// The longest label that is used, in bytes. A longer one is not the name of a licence.
const MAX_LABEL: usize = 1024;

/// Who builds a bundle, and from which sources.
#[derive(Debug, Clone, Copy)]
pub struct Maker<'a> {
    /// The sources of all downloads.
    pub sources: &'a Sources,
    /// The builder's name as the caller gave it. It is written into the provenance unchanged and not verified.
    pub builder: &'a str,
}

/// The licences in the labels of the bundle's images. An image with missing or damaged blobs has no entry.
pub async fn image_labels(bundle: &Bundle) -> Labels {
    let mut labels = Labels::new();
    for image in bundle.manifest().artifacts.iter().filter(|a| a.kind == ArtifactKind::Image) {
        let Some(manifest) = json_blob(bundle, &image.digest).await else { continue };
        let config = manifest.pointer("/config/digest").and_then(Value::as_str).and_then(|d| d.parse().ok());
        let said = match label(manifest.get("annotations")) {
            Some(said) => Some(said),
            None => match config {
                Some(config) => json_blob(bundle, &config).await.and_then(|c| label(c.pointer("/config/Labels"))),
                None => None,
            },
        };
        labels.extend(said.map(|said| (image.digest.clone(), said)));
    }
    labels
}

fn label(labels: Option<&Value>) -> Option<String> {
    let said = labels?.get(LICENCES)?.as_str()?.trim();
    (!said.is_empty() && said.len() <= MAX_LABEL).then(|| said.to_owned())
}

async fn json_blob(bundle: &Bundle, digest: &Digest) -> Option<Value> {
    let blob = bundle.blob(digest).ok().filter(|b| b.size() <= MAX_DOCUMENT)?;
    let mut bytes = Vec::new();
    blob.read(0, MAX_DOCUMENT).await.ok()?.read_to_end(&mut bytes).await.ok()?;
    (Digest::of(&bytes) == *digest).then(|| serde_json::from_slice(&bytes).ok())?
}

/// Writes the bills of materials and the provenance into the directory of a bundle that is complete otherwise.
pub async fn write_documents(dir: &Path, maker: &Maker<'_>) -> Result<()> {
    let bundle = Bundle::open(dir)?;
    let labels = image_labels(&bundle).await;
    write(dir, CYCLONEDX, &cyclonedx(bundle.manifest(), &labels)).await?;
    write(dir, SPDX, &spdx(bundle.manifest(), &labels)).await?;
    let statement = provenance(&Provenance {
        manifest: bundle.manifest(),
        // Open the bundle again: its list of files lacks the bills of materials that were written above.
        subjects: &subjects(&Bundle::open(dir)?),
        builder: maker.builder,
        sources: maker.sources,
    });
    write(dir, PROVENANCE, &statement).await
}

/// Replaces the documents of a bundle in memory whose artifacts have changed. The provenance keeps its builder and sources.
pub(in crate::bundle) async fn renew_documents(bundle: &mut Bundle) -> Result<()> {
    let labels = image_labels(bundle).await;
    for (name, make) in [(CYCLONEDX, cyclonedx as fn(&_, &_) -> String), (SPDX, spdx)] {
        bundle.contents.files.insert(name.into(), Item::Made(make(&bundle.manifest, &labels).into()));
    }
    let reading = || format!("failed to read {PROVENANCE}");
    let mut statement: serde_json::Map<String, Value> =
        serde_json::from_slice(&bundle.file(PROVENANCE)?.unwrap_or_default()).context(reading)?;
    let subject = |(name, digest): (&str, Digest)| json!({ "name": name, "digest": { "sha256": digest.hex() } });
    statement.insert("subject".into(), subjects(bundle).into_iter().map(subject).collect());
    bundle.contents.files.insert(PROVENANCE.into(), Item::Made(format!("{:#}\n", Value::from(statement)).into()));
    Ok(())
}

async fn write(dir: &Path, name: &str, text: &str) -> Result<()> {
    let path = dir.join(name);
    tokio::fs::write(&path, text).await.writing(&path, Some(text.len() as u64))
}

/// The digests of the files that the provenance covers, without files that cannot be read.
fn subjects(bundle: &Bundle) -> BTreeMap<&'static str, Digest> {
    let digest = |name| Some((name, Digest::of(&bundle.file(name).ok()??)));
    SUBJECTS.into_iter().filter_map(digest).collect()
}

/// Returns what is wrong with the documents. The bills of materials are compared only when `whole` is set, which means
/// that no blob is missing or damaged: their licences come from the blobs.
pub(in crate::bundle) async fn document_problems(bundle: &Bundle, whole: bool) -> Vec<String> {
    let text = |name| String::from_utf8(bundle.file(name).ok()??).ok();
    let missing = |name| format!("{name} is missing or broken");
    let mut problems = Vec::new();
    match text(PROVENANCE) {
        Some(text) => {
            let wrong = provenance_problems(&text, bundle.manifest(), &subjects(bundle));
            problems.extend(wrong.into_iter().map(|p| format!("{PROVENANCE}: {p}")));
        }
        None => problems.push(missing(PROVENANCE)),
    }
    let labels = if whole { image_labels(bundle).await } else { Labels::new() };
    for (name, make) in [(CYCLONEDX, cyclonedx as fn(&_, &_) -> String), (SPDX, spdx)] {
        match text(name) {
            Some(found) if whole && !same_facts(&found, &make(bundle.manifest(), &labels)) => {
                problems.push(format!("{name} does not match bundle.json"));
            }
            Some(_) => {}
            None => problems.push(missing(name)),
        }
    }
    problems
}
