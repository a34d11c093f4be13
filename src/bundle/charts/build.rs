//! Adds charts and raw manifests to a bundle during the build.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use super::lock::{HELM_CONFIG, HELM_CONTENT, carried, chart_image};
use super::pack::meta_of;
use crate::bundle::build::placement::{fetch_into, place_cached, write_blob};
use crate::bundle::download::transfer::cached;
use crate::bundle::lock::file::{Lock, LockedChart, LockedManifest, PATH};
use crate::bundle::progress::reported;
use crate::bundle::store::layout::{OCI_MANIFEST, artifact_manifest};
use crate::bundle::store::manifest::{Addon, Artifact, ArtifactKind, BlobRef, Verified};
use crate::bundle::store::verified_copy::Proven;
use crate::core::error::{Context as _, Error, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::core::{Digest, Outcome, Sink};
use crate::oci::pull::Registries;

/// The entries of `bundle.json` for the lock's charts and manifests. Pure.
pub(crate) fn addons(lock: &Lock) -> Vec<Addon> {
    let charts = lock.charts.iter().map(|c| Addon {
        kind: ArtifactKind::Chart,
        namespace: c.namespace.clone(),
        name: c.name.clone(),
        version: c.version.clone(),
        digest: c.sha256.clone(),
        inputs: c.inputs.clone(),
        images: c.images.clone(),
        apis: c.apis.clone(),
        needs: Vec::new(),
        named: c.named.clone(),
    });
    let manifests = lock.manifests.iter().map(|m| Addon {
        kind: ArtifactKind::Manifest,
        namespace: String::new(),
        name: m.name.clone(),
        version: String::new(),
        digest: m.sha256.clone(),
        inputs: m.inputs.clone(),
        images: m.images.clone(),
        apis: m.apis.clone(),
        needs: m.needs.clone(),
        named: m.named.clone(),
    });
    charts.chain(manifests).collect()
}

/// Downloads all charts and manifests of the lock into the bundle at `dir`. A chart that several releases use is added
/// once.
pub(crate) async fn add_addons(
    dir: &Path,
    registries: &Registries<'_>,
    lock: &Lock,
    earlier: &[Artifact],
    sink: &dyn Sink,
) -> Result<Vec<Artifact>> {
    let mut artifacts = Vec::new();
    let mut seen = BTreeSet::new();
    for chart in lock.charts.iter().filter(|c| seen.insert((&c.chart, &c.version, &c.sha256))) {
        let step = format!("build/-/chart-{}.{}", chart.namespace, chart.name);
        artifacts.push(
            reported(sink, &step, format!("chart {} {}", chart.chart, chart.version), async {
                Ok((add_chart(dir, registries, chart, earlier).await?, Outcome::Changed))
            })
            .await?,
        );
    }
    for manifest in &lock.manifests {
        let step = format!("build/-/manifest-{}", manifest.name);
        artifacts.push(
            reported(sink, &step, format!("manifest {}", manifest.name), async {
                Ok((add_manifest(dir, registries, manifest).await?, Outcome::Changed))
            })
            .await?,
        );
    }
    Ok(artifacts)
}

/// The path of a local chart or manifest in the cache. [`keep_local`](super::local::keep_local) copied it there.
fn local(source: &str, digest: &Digest) -> Result<std::path::PathBuf> {
    let path = cached(digest);
    if path.exists() {
        return Ok(path);
    }
    Err(Error::invalid(format!("{} is not available as it was locked ({digest})", source.trim_start_matches(PATH)))
        .hint("build where the inventory and the files beside it are, or run `provision bundle lock --keep` again"))
}

async fn add_chart(
    dir: &Path,
    registries: &Registries<'_>,
    chart: &LockedChart,
    earlier: &[Artifact],
) -> Result<Artifact> {
    // A bundle lacks the registry's manifest of a chart, with which its build has compared the chart.
    let was_pulled =
        |a: &Artifact| a.digest == chart.sha256 && a.source == chart.source && a.verified == Verified::RegistryDigest;
    let (path, size, verified) = if chart.source.starts_with(PATH) {
        let (path, size) = place_cached(dir, &local(&chart.source, &chart.sha256)?, &chart.sha256).await?;
        (path, size, Verified::LockOnly)
    } else if earlier.iter().any(was_pulled) && cached(&chart.sha256).exists() {
        let (path, size) = place_cached(dir, &cached(&chart.sha256), &chart.sha256).await?;
        (path, size, Verified::RegistryDigest)
    } else if let Some(reference) = chart.source.strip_prefix("oci://") {
        let name = chart_image(reference, &chart.version);
        let image = ImageName::parse(&name)?;
        let pinned = chart.manifest.as_ref().map_or_else(|| image.reference().to_owned(), ToString::to_string);
        let pulled =
            registries.manifest(&image, &pinned).await.context(|| format!("failed to pull {}", chart.source))?;
        if carried(&pulled.bytes, &chart.source)? != chart.sha256 {
            let what = format!("the manifest {pinned} of {} does not contain the chart {}", chart.source, chart.sha256);
            return Err(Error::invalid(what).hint("run `provision bundle lock` again: the lock was edited"));
        }
        let ask = registries.blob(&image, &chart.sha256).within(limits::CHART);
        let (path, size) = fetch_into(dir, &ask, &chart.sha256, &|_, _| {}).await?;
        (path, size, Verified::RegistryDigest)
    } else {
        if let Some(index) = &chart.index_url {
            registries.web.keeps_login_encrypted(index, &chart.source)?;
        }
        let ask = registries.web.file(&chart.source).within(limits::CHART);
        let (path, size) = fetch_into(dir, &ask, &chart.sha256, &|_, _| {}).await?;
        let vouches = chart.index_url.clone().filter(|_| !chart.index_without_digest);
        let verified = vouches.map_or(Verified::LockOnly, |url| Verified::ChecksumFile { url });
        (path, size, verified)
    };
    let (sha256, shown) = (chart.sha256.clone(), chart.source.clone());
    let meta = tokio::task::spawn_blocking(move || meta_of(&Proven::of_cache(&path, &sha256)?, &shown))
        .await
        .context(|| format!("failed to read {}", chart.source))??;
    if (&meta.name, &meta.version) != (&chart.chart, &chart.version) {
        return Err(Error::invalid(format!("{} contains chart {} {}", chart.source, meta.name, meta.version)));
    }
    let config = write_blob(dir, &meta.json).await?;
    let blob = |digest: &Digest, size, media_type: &str| BlobRef {
        digest: digest.clone(),
        size,
        media_type: media_type.to_owned(),
    };
    let blobs = vec![blob(&chart.sha256, size, HELM_CONTENT), blob(&config, meta.json.len() as u64, HELM_CONFIG)];
    // The manifest is the same as that of `helm push`, so `helm pull oci://` works with any registry that has the
    // chart.
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": OCI_MANIFEST,
        "config": { "mediaType": HELM_CONFIG, "digest": config.to_string(), "size": meta.json.len() },
        "layers": [{ "mediaType": HELM_CONTENT, "digest": chart.sha256.to_string(), "size": size }],
        "annotations": {
            "org.opencontainers.image.title": meta.name,
            "org.opencontainers.image.version": meta.version,
        },
    });
    Ok(Artifact {
        kind: ArtifactKind::Chart,
        name: meta.name,
        version: meta.version,
        arch: None,
        digest: chart.sha256.clone(),
        size,
        source: chart.source.clone(),
        verified,
        manifest: write_blob(dir, manifest.to_string().as_bytes()).await?,
        blobs,
        members: Vec::new(),
    })
}

async fn add_manifest(dir: &Path, registries: &Registries<'_>, locked: &LockedManifest) -> Result<Artifact> {
    let size = if locked.source.starts_with(PATH) {
        place_cached(dir, &local(&locked.source, &locked.sha256)?, &locked.sha256).await?.1
    } else {
        let ask = registries.web.file(&locked.source).within(limits::MANIFEST);
        fetch_into(dir, &ask, &locked.sha256, &|_, _| {}).await?.1
    };
    let blob = BlobRef { digest: locked.sha256.clone(), size, media_type: "application/yaml".into() };
    Ok(Artifact {
        kind: ArtifactKind::Manifest,
        name: locked.name.clone(),
        version: locked.sha256.short().to_owned(),
        arch: None,
        digest: locked.sha256.clone(),
        size,
        source: locked.source.clone(),
        verified: Verified::LockOnly,
        manifest: artifact_manifest(dir, &format!("{}.yaml", locked.name), &blob).await?,
        blobs: vec![blob],
        members: Vec::new(),
    })
}
