//! Copies charts and manifests with a local path into the cache, where the build reads them like downloads.

use std::path::Path;

use super::pack::pack;
use super::private::{refuse_private_manifest, refuse_private_members};
use crate::bundle::fetch::{cached, into_cache};
use crate::bundle::lockfile::Lock;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits::{self, InputLimit};
use crate::inventory::{ChartFrom, Inventory, OBJECTS_CHART};

/// The prefix of a local path in a lock's `source`.
pub(super) const PATH: &str = "path:";

/// Copies the inventory's local charts and manifests into the cache, where [`crate::bundle::build`] expects them. Files
/// that the cache has are not read again.
///
/// Errors (`Invalid`): a chart or manifest differs from the locked one.
pub async fn keep_local(inv: &Inventory, lock: &Lock) -> Result<()> {
    let charts = lock.charts.iter().map(|c| (&c.source, &c.sha256, true));
    let manifests = lock.manifests.iter().map(|m| (&m.source, &m.sha256, false));
    for (source, digest, chart) in charts.chain(manifests) {
        let Some(path) = source.strip_prefix(PATH) else { continue };
        if !chart {
            refuse_private_manifest(inv, Path::new(path), digest)?;
        }
        if cached(digest).exists() {
            // The lock may be older than the line that names a file as private.
            if chart {
                let packed = limits::read(cached(digest), limits::CHART)
                    .context(|| format!("failed to read {path} from the cache"))?;
                refuse_private_members(inv, Path::new(path), &packed)?;
            }
            continue;
        }
        let bytes = if chart {
            read_chart(inv, Path::new(path)).await?
        } else {
            read_file(inv, Path::new(path), limits::MANIFEST).await?
        };
        let found = Digest::of(&bytes);
        if found != *digest {
            return Err(Error::invalid(format!("{path} hashes to {found}, the lock pins {digest}"))
                .hint("run `provision bundle lock` to pin the current content"));
        }
        keep(bytes).await?;
    }
    Ok(())
}

/// Reads a local chart, and packages it when it is a directory. `path` is relative to the inventory.
pub(super) async fn read_chart(inv: &Inventory, path: &Path) -> Result<Vec<u8>> {
    if path == Path::new(OBJECTS_CHART) {
        return objects_chart();
    }
    let at = inv.locate(path);
    let packed = if at.is_dir() {
        let omitted: Vec<_> = inv.values_files().iter().filter_map(|file| file.canonicalize().ok()).collect();
        let packing = tokio::task::spawn_blocking(move || pack(&at, &omitted));
        packing.await.context(|| format!("failed to pack {}", path.display()))??
    } else {
        read_file(inv, path, limits::CHART).await?
    };

    refuse_private_members(inv, path, &packed)?;
    Ok(packed)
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

/// Reads a local file. `path` is relative to the inventory.
pub(super) async fn read_file(inv: &Inventory, path: &Path, limit: &'static InputLimit) -> Result<Vec<u8>> {
    let at = inv.locate(path);
    let reading = || format!("failed to read {}", at.display());
    let file = at.clone();
    tokio::task::spawn_blocking(move || limits::read(file, limit)).await.context(reading)?.context(reading)
}

/// Writes bytes to the cache and returns their digest.
pub(super) async fn keep(bytes: Vec<u8>) -> Result<Digest> {
    let kept = tokio::task::spawn_blocking(move || into_cache(&mut bytes.as_slice()));
    kept.await.context(|| "failed to write to the cache".into())?
}

/// The `source` in the lock for a local path.
pub(super) fn path_source(path: &Path) -> String {
    format!("{PATH}{}", path.display())
}

/// The type of a chart's source. The inventory's parser refuses charts without a source, so the error does not occur.
pub(super) fn form(chart: &crate::inventory::Chart) -> Result<ChartFrom<'_>> {
    chart.source.form().ok_or_else(|| Error::invalid(format!("release {} has no source for its chart", chart.name)))
}
