//! Writes a bundle with the report of its scan.

use std::path::Path;
use std::sync::Arc;

use super::report::{DATABASE, REPORT, SOURCE, is_of_scan};
use super::run::Scanned;
use crate::bundle::build::placement::write_blob;
use crate::bundle::build::write_error::Writing as _;
use crate::bundle::documents::files::renew_documents;
use crate::bundle::form::{BLOBS, Hashing, Item, MANIFEST, Output, Written, promised, write};
use crate::bundle::signing::files::SIGNATURES;
use crate::bundle::store::layout::{artifact_manifest, index};
use crate::bundle::store::manifest::{Artifact, ArtifactKind, BlobRef, Verified};
use crate::bundle::store::reader::{Bundle, parse_manifest};
use crate::bundle::store::references::reached;
use crate::core::error::{Context as _, Result};
use crate::core::{Blob, Sink};

/// Writes `bundle` to `out` with the report, and with `carry` also with the database, in place of those of an earlier scan.
/// `bundle.json` changes, so the signatures are not copied. The caller has to verify the bundle first.
pub async fn attach(
    mut bundle: Bundle,
    scanned: &Scanned,
    carry: bool,
    out: &Output,
    sink: Arc<dyn Sink>,
) -> Result<Written> {
    let (dir, of) = (scanned.work.path(), &scanned.report.database);
    let blobs = dir.join(BLOBS);
    std::fs::create_dir_all(&blobs).writing(&blobs, None)?;
    let report = serde_json::to_vec_pretty(&scanned.report).context(|| "failed to write the report".into())?;
    let mut parts = vec![(REPORT, write_blob(dir, &report).await?, "application/json")];
    if carry {
        let to = blobs.join(of.digest.hex());
        std::fs::rename(&scanned.database, &to).writing(&to, None)?;
        parts.push((DATABASE, of.digest.clone(), "application/octet-stream"));
    }
    bundle.manifest.artifacts.retain(|artifact| !is_of_scan(artifact));
    for (name, digest, media_type) in parts {
        let size = Blob::of_file(&blobs.join(digest.hex()))?.size();
        let blob = BlobRef { digest: digest.clone(), size, media_type: media_type.into() };
        bundle.manifest.artifacts.push(Artifact {
            kind: ArtifactKind::File,
            name: name.into(),
            version: of.built.format("%Y%m%d").to_string(),
            arch: None,
            digest,
            size,
            source: SOURCE.into(),
            verified: Verified::LockOnly,
            manifest: artifact_manifest(dir, name, &blob).await?,
            blobs: vec![blob],
            members: Vec::new(),
        });
    }
    for file in std::fs::read_dir(&blobs).writing(&blobs, None)? {
        let file = file.writing(&blobs, None)?;
        let name = format!("{BLOBS}{}", file.file_name().display());
        bundle.contents.files.insert(name, Item::Stored(Blob::of_file(&file.path())?));
    }
    let canonical = bundle.manifest.to_canonical_json().into_bytes();
    bundle.manifest = parse_manifest(&canonical, Path::new(MANIFEST))?;
    let listed = index(&bundle.manifest.artifacts, &|artifact| Ok(bundle.blob(&artifact.manifest)?.size()))?;
    bundle
        .contents
        .files
        .extend([(MANIFEST.into(), Item::Made(canonical)), ("index.json".into(), Item::Made(listed.into()))]);
    let used = reached(&bundle).blobs;
    let is_kept =
        |name: &str| !Path::new(name).starts_with(SIGNATURES) && promised(name).is_none_or(|d| used.contains_key(&d));
    bundle.contents.files.retain(|name, _| is_kept(name));
    renew_documents(&mut bundle).await?;
    write(bundle.contents, out, Hashing::All, sink).await
}
