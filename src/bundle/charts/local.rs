//! Copies charts and manifests with a local path into the cache, where the build reads them like downloads.

use std::path::Path;

use super::directory::Directory;
use super::pack::pack;
use super::private::{refuse_private_manifest, refuse_private_members};
use crate::bundle::download::transfer::{cached, into_cache};
use crate::bundle::lock::file::{Lock, PATH};
use crate::bundle::store::manifest::{ArtifactKind, BundleManifest};
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::{self, InputLimit};
use crate::inventory::{ChartFrom, Inventory, OBJECTS_CHART};

/// Copies the inventory's local charts and manifests into the cache, where [`crate::bundle::build`] expects them. The
/// cache replaces only one that this machine lacks.
///
/// Errors (`Invalid`): a chart or manifest differs from the locked one.
pub async fn keep_local(inv: &Inventory, lock: &Lock) -> Result<()> {
    let charts = lock.charts.iter().map(|c| (&c.source, &c.sha256, ArtifactKind::Chart));
    let manifests = lock.manifests.iter().map(|m| (&m.source, &m.sha256, ArtifactKind::Manifest));
    for (source, digest, kind) in charts.chain(manifests) {
        let Some(name) = source.strip_prefix(PATH) else { continue };
        let path = Path::new(name);
        if !inv.locate(path).exists() && cached(digest).exists() {
            refuse_private_copy(inv, kind, path, digest)?;
            continue;
        }

        let bytes = read(inv, kind, path, digest)?;
        let found = Digest::of(&bytes);
        if found != *digest {
            return Err(Error::invalid(format!("{name} hashes to {found}, the lock pins {digest}"))
                .hint("run `provision bundle lock --keep` to pin the current content"));
        }
        keep(bytes).await?;
    }
    Ok(())
}

/// The lock may be older than the line that names a file as private.
fn refuse_private_copy(inv: &Inventory, kind: ArtifactKind, path: &Path, digest: &Digest) -> Result<()> {
    if kind == ArtifactKind::Manifest {
        return refuse_private_manifest(inv, path, digest);
    }
    refuse_private_members(inv, path, &read_file(&cached(digest), limits::CHART)?)
}

/// The local charts and manifests that this machine has with another content than the bundle.
#[must_use]
pub fn changed_sources<'a>(inv: &Inventory, bundle: &'a BundleManifest) -> Vec<&'a str> {
    let mut changed = Vec::new();
    for artifact in bundle.artifacts.iter().filter(|a| matches!(a.kind, ArtifactKind::Chart | ArtifactKind::Manifest)) {
        let Some(name) = artifact.source.strip_prefix(PATH) else { continue };
        let path = Path::new(name);
        if inv.locate(path).exists()
            && !read(inv, artifact.kind, path, &artifact.digest)
                .is_ok_and(|bytes| Digest::of(&bytes) == artifact.digest)
        {
            changed.push(name);
        }
    }
    changed
}

/// Reads a source that was locked with this digest.
fn read(inv: &Inventory, kind: ArtifactKind, path: &Path, locked: &Digest) -> Result<Vec<u8>> {
    if kind == ArtifactKind::Chart {
        return read_chart(inv, path);
    }
    let at = inv.locate(path);
    if !at.is_dir() {
        return read_public(inv, &at);
    }

    let directory = Directory::read(inv, &at)?;
    Ok(Some(directory.by_name()).filter(|bytes| Digest::of(bytes) == *locked).unwrap_or_else(|| directory.joined()))
}

/// Reads a local chart, and packages it when it is a directory. `path` is relative to the inventory.
pub(super) fn read_chart(inv: &Inventory, path: &Path) -> Result<Vec<u8>> {
    if path == Path::new(OBJECTS_CHART) {
        return objects_chart();
    }

    let at = inv.locate(path);
    let omitted: Vec<_> = inv.values_files().iter().filter_map(|file| file.canonicalize().ok()).collect();
    let packed = if at.is_dir() { pack(&at, &omitted)? } else { read_file(&at, limits::CHART)? };
    refuse_private_members(inv, path, &packed)?;
    Ok(packed)
}

/// Reads a file of objects, or checks and joins those of a directory. `path` is relative to the inventory.
pub(super) fn read_manifest(inv: &Inventory, path: &Path, namespace: Option<&str>) -> Result<Vec<u8>> {
    let at = inv.locate(path);
    if !at.is_dir() {
        return read_public(inv, &at);
    }

    let directory = Directory::read(inv, &at)?;
    directory.check(namespace, inv.cluster.version.parsed()?.minor)?;
    Ok(directory.joined())
}

fn read_public(inv: &Inventory, file: &Path) -> Result<Vec<u8>> {
    let bytes = read_file(file, limits::MANIFEST)?;
    refuse_private_manifest(inv, file, &Digest::of(&bytes))?;
    Ok(bytes)
}

/// Packages the chart of provision that installs the objects in its values.
fn objects_chart() -> Result<Vec<u8>> {
    let writing = || "failed to write the chart `objects`".into();
    let dir = tempfile::tempdir().context(writing)?;
    std::fs::create_dir(dir.path().join("templates")).context(writing)?;
    for (name, text) in [
        ("Chart.yaml", include_str!("../../../bundles/objects/Chart.yaml")),
        ("templates/objects.yaml", include_str!("../../../bundles/objects/templates/objects.yaml")),
    ] {
        std::fs::write(dir.path().join(name), text).context(writing)?;
    }
    pack(dir.path(), &[])
}

fn read_file(path: &Path, limit: &'static InputLimit) -> Result<Vec<u8>> {
    limits::read(path, limit).context(|| format!("failed to read {}", path.display()))
}

/// Writes bytes to the cache and returns their digest.
pub(super) async fn keep(bytes: Vec<u8>) -> Result<Digest> {
    let kept = tokio::task::spawn_blocking(move || into_cache(&mut bytes.as_slice()));
    kept.await.context(|| "failed to write to the cache".into())?
}

/// The type of a chart's source. The inventory's parser refuses charts without a source, so the error does not occur.
pub(super) fn form(chart: &crate::inventory::Chart) -> Result<ChartFrom<'_>> {
    chart.source.form().ok_or_else(|| Error::invalid(format!("release {} has no source for its chart", chart.name)))
}
