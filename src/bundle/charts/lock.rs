//! Locks charts and raw manifests, and determines their images.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::gaps::{addon_inputs, apis_for, manifest_inputs};
use super::helm::{Helm, HelmRelease};
use super::images::{Scan, images_in};
use super::keys::refuse_unknown_keys;
use super::local::{form, keep, read_chart, read_manifest};
use super::needs::{Need, Needs};
use super::objects::{check_objects, custom_resources};
use super::pack::{Meta, meta_of};
use super::pulls::refuse_pulls;
use super::removed::refuse_removed;
use super::repo::{Listed, find};
use super::split::as_yaml;
use crate::bundle::build::program::other_machine_hint;
use crate::bundle::download::earlier_bundles::suggest_earlier;
use crate::bundle::download::remote_digest::hash_remote;
use crate::bundle::download::transfer::{cached, fetch};
use crate::bundle::lock::carry_over::Pins;
use crate::bundle::lock::file::{Lock, LockedChart, LockedFile, LockedManifest, path_source};
use crate::bundle::progress::reported;
use crate::bundle::store::manifest::NamedBy;
use crate::bundle::store::verified_copy::{Proven, read_cached};
use crate::core::error::{Context as _, Error, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::core::{Digest, Event, Outcome, Sink};
use crate::inventory::{Arch, Chart, ChartFrom, Inventory, NeededApi, RawManifest, RegistryMode};
use crate::oci::http::Web;
use crate::oci::pull::Registries;

/// The media types of Helm's OCI artifacts.
pub(super) const HELM_CONFIG: &str = "application/vnd.cncf.helm.config.v1+json";
pub(super) const HELM_CONTENT: &str = "application/vnd.cncf.helm.chart.content.v1.tar+gzip";

/// The charts and manifests that this run locked.
#[derive(Default)]
pub(crate) struct LockedAddons {
    pub(crate) charts: Vec<LockedChart>,
    pub(crate) manifests: Vec<LockedManifest>,
}

impl LockedAddons {
    /// The images whose references satisfy `by`, each with a description of its references.
    fn naming(&self, by: impl Fn(NamedBy) -> bool) -> BTreeMap<String, Vec<String>> {
        let charts = self.charts.iter().flat_map(|c| c.named.iter().map(move |n| (n, of_chart(c))));
        let manifests = self.manifests.iter().flat_map(|m| m.named.iter().map(move |n| (n, of_manifest(m))));
        let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (named, what) in charts.chain(manifests).filter(|(n, _)| by(n.by)) {
            all.entry(named.image.clone()).or_default().push(format!("{what} names in {named}"));
        }
        all
    }

    /// The images that a bundle must contain, by full name: those of containers, and those that the inventory lists.
    pub(crate) fn certain(&self) -> BTreeMap<String, Vec<String>> {
        self.naming(NamedBy::is_certain)
    }

    /// The images that a bundle contains when their registry has them. The inventory has to dismiss the others.
    pub(crate) fn possible(&self) -> BTreeMap<String, Vec<String>> {
        self.naming(|by| matches!(by, NamedBy::Possible | NamedBy::Table))
    }
}

/// Describes a release for people.
pub(super) fn of_chart(c: &LockedChart) -> String {
    format!("release {} (chart {} {}) in {}", c.name, c.chart, c.version, c.namespace)
}

/// Describes a manifest for people.
pub(super) fn of_manifest(m: &LockedManifest) -> String {
    format!("manifest {}", m.name)
}

/// The charts and manifests of the lock, and those to lock in this run.
pub(crate) struct Selection<'a> {
    /// All charts and manifests, in the order in which they are installed.
    pub(crate) all: &'a Inventory,
    /// The charts and manifests to lock in this run.
    pub(crate) pinned: &'a Inventory,
    /// The previous lock, with the API versions that the other charts and manifests define; `None` for a new lock.
    pub(crate) old: Option<&'a Lock>,
    pub(crate) pins: Pins<'a>,
}

/// Locks charts and manifests. A chart is rendered with the API versions that earlier manifests and charts define. When
/// these differ from the previous lock, the chart is locked again too.
///
/// Errors (`Invalid`), among others: two charts of the same name and version with different bytes.
pub(crate) async fn lock_addons(
    asked: &Selection<'_>,
    files: &[LockedFile],
    registries: &Registries<'_>,
    sink: &dyn Sink,
) -> Result<LockedAddons> {
    let mut locked = LockedAddons::default();
    let mut needs = Needs::default();
    let (mut apis, mut old_apis) = (BTreeSet::new(), BTreeSet::new());
    for manifest in &asked.all.manifests {
        let known = asked.old.into_iter().flat_map(|old| &old.manifests).find(|m| m.name == manifest.name);
        old_apis.extend(known.into_iter().flat_map(|m| m.apis.iter().cloned()));
        if !asked.pinned.manifests.iter().any(|m| m.name == manifest.name) {
            apis.extend(known.into_iter().flat_map(|m| m.apis.iter().cloned()));
            continue;
        }
        let step = format!("lock/-/manifest-{}", manifest.name);
        let pinned = reported(sink, &step, format!("manifest {}", manifest.name), async {
            let new = lock_manifest(asked, manifest, registries, &mut needs).await?;
            let outcome = outcome(asked.pins.old.is_some_and(|old| old.manifests.contains(&new)));
            Ok((new, outcome))
        })
        .await?;
        apis.extend(pinned.apis.iter().cloned());
        locked.manifests.push(pinned);
    }
    let mut unpacked = None;
    for chart in &asked.all.charts {
        let same = |name: &str, namespace: &str| name == chart.name && namespace == chart.namespace;
        let known = asked.old.into_iter().flat_map(|old| &old.charts).find(|c| same(&c.name, &c.namespace));
        let there = apis_for(chart, &apis);
        let as_before = known.is_none() || there == apis_for(chart, &old_apis);
        old_apis.extend(known.into_iter().flat_map(|c| c.apis.iter().cloned()));
        if as_before && !asked.pinned.charts.iter().any(|c| same(&c.name, &c.namespace)) {
            apis.extend(known.into_iter().flat_map(|c| c.apis.iter().cloned()));
            continue;
        }
        let helm = match &unpacked {
            Some(helm) => helm,
            None => unpacked.insert(helm(&registries.web, files).await?),
        };
        let step = format!("lock/-/chart-{}.{}", chart.namespace, chart.name);
        let pinned = reported(sink, &step, format!("chart of {}", chart.name), async {
            let new = lock_chart(asked, chart, there, helm, registries, &mut needs, sink).await?;
            let outcome = outcome(asked.pins.old.is_some_and(|old| old.charts.contains(&new)));
            Ok((new, outcome))
        })
        .await?;
        apis.extend(pinned.apis.iter().cloned());
        locked.charts.push(pinned);
    }
    for warning in needs.warnings(asked.all, &apis) {
        warn(sink, &warning);
    }

    // Without a registry, charts are identified by their digests, and two charts may have the same name and version.
    if asked.all.registry.mode != RegistryMode::Preload {
        let is = |a: &LockedChart, name: &str, namespace: &str| a.name == name && a.namespace == namespace;
        let pinned = |old: &LockedChart| locked.charts.iter().any(|c| is(c, &old.name, &old.namespace));
        let asked_for = |old: &LockedChart| asked.all.charts.iter().any(|c| is(old, &c.name, &c.namespace));
        let kept = asked.old.into_iter().flat_map(|old| &old.charts).filter(|c| !pinned(c) && asked_for(c));
        refuse_other_bytes(locked.charts.iter().chain(kept))?;
    }
    Ok(locked)
}

fn warn(sink: &dyn Sink, warning: &str) {
    sink.event(&Event::Note { step: "lock/-/charts".into(), text: format!("Warning: {warning}") });
}

fn outcome(was_locked: bool) -> Outcome {
    if was_locked { Outcome::Unchanged } else { Outcome::Changed }
}

/// Refuses charts of the same name and version with different bytes, because a registry can have only one of them.
fn refuse_other_bytes<'a>(charts: impl Iterator<Item = &'a LockedChart>) -> Result<()> {
    let mut known: BTreeMap<_, &LockedChart> = BTreeMap::new();
    for chart in charts {
        let first = *known.entry((&chart.chart, &chart.version)).or_insert(chart);
        if first.sha256 != chart.sha256 {
            let (one, other) = (of_chart(first), of_chart(chart));
            return Err(Error::invalid(format!(
                "{one} and {other} use different charts of the same name and version: {} and {}",
                first.sha256, chart.sha256
            ))
            .hint("use one source for both releases, or change the version of one chart; then run `provision bundle lock --keep`"));
        }
    }
    Ok(())
}

/// Downloads the locked helm for this machine and unpacks it.
async fn helm(web: &Web<'_>, files: &[LockedFile]) -> Result<std::sync::Arc<Helm>> {
    let own = Arch::from_uname(std::env::consts::ARCH);
    let locked = files.iter().find(|f| f.name == "helm" && Some(f.arch) == own).ok_or_else(|| {
        Error::failed(format!(
            "helm renders a chart to detect its images, and there is no helm for this machine ({})",
            std::env::consts::ARCH
        ))
        .hint(other_machine_hint())
    })?;
    let archive = fetch(&web.file(&locked.url), &locked.sha256, &|_, _| {}).await?;
    let sha256 = locked.sha256.clone();
    let unpacked =
        tokio::task::spawn_blocking(move || Helm::unpack(Proven::of_cache(&archive, &sha256)?.reader())).await;
    Ok(std::sync::Arc::new(unpacked.context(|| "failed to unpack helm".into())??))
}

/// A packaged chart in the cache, and its origin.
struct CachedChart {
    path: PathBuf,
    sha256: Digest,
    source: String,
    manifest: Option<Digest>,
    index_url: Option<String>,
    index_without_digest: bool,
}

async fn lock_chart(
    asked: &Selection<'_>,
    chart: &Chart,
    apis: Vec<String>,
    helm: &std::sync::Arc<Helm>,
    registries: &Registries<'_>,
    unmet: &mut Needs,
    sink: &dyn Sink,
) -> Result<LockedChart> {
    let inv = asked.all;
    if let Some(NeededApi { api, url }) = chart.needs.iter().find(|need| !apis.contains(&need.api)) {
        return Err(Error::invalid(format!(
            "release {} needs the API {api}, which nothing before it defines",
            chart.name
        ))
        .hint(format!("add [[manifests]] with a name and url = \"{url}\""))
        .hint(format!("or, if the cluster has that API, add api_versions = [\"{api}\"] to the component")));
    }
    let version = chart.version.as_deref().unwrap_or_default();
    let from = form(chart)?;
    let found = match from {
        ChartFrom::Repo { url, chart } => from_repo(url, chart, version, registries).await,
        ChartFrom::Oci(reference) => {
            from_registry(&ImageName::parse(&chart_image(reference, version))?, registries).await
        }
        ChartFrom::Path(path) => {
            let sha256 = keep(read_chart(inv, path)?).await?;
            let (path, source) = (cached(&sha256), path_source(path));
            Ok(CachedChart { path, sha256, source, manifest: None, index_url: None, index_without_digest: false })
        }
    };
    let found = found.or_else(|error| from_cache(asked.pins.chart(chart), error, sink))?;
    let inputs = addon_inputs(chart, &inv.cluster.version, &apis);
    let (helm, owned, kubernetes) = (std::sync::Arc::clone(helm), chart.clone(), inv.cluster.version.to_string());
    let (path, sha256, shown) = (found.path.clone(), found.sha256.clone(), found.source.clone());
    let rendered = tokio::task::spawn_blocking(move || -> Result<(Meta, Scan)> {
        let packed = Proven::of_cache(&path, &sha256)?;
        let meta = meta_of(&packed, &shown)?;
        let (kept, values) = (helm.keep(&packed)?, owned.values_texts());
        let release = HelmRelease::of(&owned, &kept, &values, &kubernetes, &apis);
        let mut scan = helm.scan(&release)?;
        refuse_unknown_keys(&helm, &release, &owned, &packed)?;
        scan.add_known(&meta.name, &meta.version, &owned.ignore_images)?;
        scan.add_others(&owned.images, NamedBy::Inventory, "the inventory's `images`", &[]);
        Ok((meta, scan))
    });
    let (meta, mut scan) = rendered.await.context(|| format!("failed to render {}", chart.name))??;
    let wanted = matches!(from, ChartFrom::Repo { chart, .. } if chart != meta.name)
        || chart.version.as_ref().is_some_and(|v| *v != meta.version);
    if wanted {
        return Err(Error::invalid(format!(
            "{} contains chart {} {}, which is not what release {} specifies",
            found.source, meta.name, meta.version, chart.name
        )));
    }
    if scan.lacks_upgrade {
        let warning = format!(
            "the upgrade of release {} could not be rendered without a cluster, so only the images of its installation are \
             locked; list others, like those of upgrade hooks, in its `images`",
            chart.name
        );
        warn(sink, &warning);
    }
    refuse_pulls(inv, &format!("release {}", chart.name), &scan.pulls)?;
    // Operators of the catalogue, like those of Calico and Cilium, create their definitions when they start.
    if !chart.defaults.is_empty() || chart.is_objects() {
        scan.needs.retain(|need| !matches!(need, Need::Api(_)));
    }
    unmet.add(inv, &format!("release {}", chart.name), &chart.namespace, &scan.needs);
    Ok(LockedChart {
        name: chart.name.clone(),
        namespace: chart.namespace.clone(),
        chart: meta.name,
        version: meta.version,
        sha256: found.sha256,
        source: found.source,
        manifest: found.manifest,
        index_url: found.index_url,
        index_without_digest: found.index_without_digest,
        inputs,
        images: scan.images(),
        named: scan.named(),
        apis: scan.apis.into_iter().collect(),
    })
}

/// The chart of a pin that is kept, when its source has failed with `error`.
fn from_cache(kept: Option<&LockedChart>, error: Error, sink: &dyn Sink) -> Result<CachedChart> {
    let Some(kept) = kept else { return Err(error) };
    let path = cached(&kept.sha256);
    if !path.exists() {
        return Err(suggest_earlier(error));
    }

    warn(sink, &format!("{} keeps its locked chart, although its source fails: {}", of_chart(kept), error.in_short()));
    let LockedChart { sha256, source, manifest, index_url, index_without_digest, .. } = kept.clone();
    Ok(CachedChart { path, sha256, source, manifest, index_url, index_without_digest })
}

async fn from_repo(base: &str, chart: &str, version: &str, registries: &Registries<'_>) -> Result<CachedChart> {
    let index_url = format!("{}/index.yaml", base.trim_end_matches('/'));
    let text =
        registries.web.file(&index_url).text(limits::CHART_INDEX).await?.ok_or_else(|| {
            Error::failed(format!("there is no {index_url}")).hint("check source.repo in the inventory")
        })?;
    let (url, digest) = match find(&text, base, chart, version)? {
        Listed::File { url, digest } => (url, digest),
        Listed::Oci(reference) => return from_registry(&ImageName::parse(&reference)?, registries).await,
    };
    registries.web.keeps_login_encrypted(&index_url, &url)?;
    let ask = registries.web.file(&url).within(limits::CHART);
    let index_without_digest = digest.is_none();
    let sha256 = match digest {
        Some(digest) => digest,
        // The index has no digest. The lock pins the current file, and the bundle records that nothing else verified
        // it.
        None => hash_remote(&ask).await?,
    };
    let path = fetch(&ask, &sha256, &|_, _| {}).await?;
    Ok(CachedChart { path, sha256, source: url, manifest: None, index_url: Some(index_url), index_without_digest })
}

async fn from_registry(image: &ImageName<'_>, registries: &Registries<'_>) -> Result<CachedChart> {
    let source = format!("oci://{}", image.name);
    let pulled = registries.manifest(image, image.reference()).await.context(|| format!("failed to find {source}"))?;
    let sha256 = carried(&pulled.bytes, &format!("{source} {}", image.reference()))?;
    let path = fetch(&registries.blob(image, &sha256).within(limits::CHART), &sha256, &|_, _| {}).await?;
    Ok(CachedChart {
        path,
        sha256,
        source,
        manifest: Some(pulled.digest),
        index_url: None,
        index_without_digest: false,
    })
}

/// The digest of the packaged chart in an OCI manifest; `shown` names the manifest in errors.
///
/// Errors (`Invalid`): the manifest is not that of a chart.
pub(super) fn carried(manifest: &[u8], shown: &str) -> Result<Digest> {
    let json: serde_json::Value =
        serde_json::from_slice(manifest).context(|| format!("failed to read the manifest of {shown}"))?;
    let text = |pointer: &str| json.pointer(pointer).and_then(|v| v.as_str()).unwrap_or_default();
    let mut layers = json.get("layers").and_then(|l| l.as_array()).into_iter().flatten();
    let layer = layers.find(|l| l.get("mediaType").and_then(|t| t.as_str()) == Some(HELM_CONTENT));
    let digest = layer.and_then(|l| l.get("digest")?.as_str());
    let (HELM_CONFIG, Some(digest)) = (text("/config/mediaType"), digest) else {
        return Err(
            Error::invalid(format!("{shown} is not a chart")).hint("name the repository of the chart, not of an image")
        );
    };
    digest.parse()
}

/// The name of a chart's OCI artifact. A tag cannot contain `+`, so helm writes `_`.
pub(super) fn chart_image(reference: &str, version: &str) -> String {
    format!("{reference}:{}", version.replace('+', "_"))
}

async fn lock_manifest(
    asked: &Selection<'_>,
    manifest: &RawManifest,
    registries: &Registries<'_>,
    unmet: &mut Needs,
) -> Result<LockedManifest> {
    let inv = asked.all;
    let (sha256, source) = match (&manifest.path, &manifest.url) {
        (Some(path), _) => (keep(read_manifest(inv, path, manifest.namespace.as_deref())?).await?, path_source(path)),
        (None, Some(url)) => {
            let ask = registries.web.file(url).within(limits::MANIFEST);
            let sha256 = match (&manifest.sha256, asked.pins.manifest(manifest)) {
                (Some(sha256), _) => sha256.parse()?,
                (None, Some(kept)) => kept.sha256.clone(),
                (None, None) => hash_remote(&ask).await?,
            };
            fetch(&ask, &sha256, &|_, _| {}).await?;
            (sha256, url.clone())
        }
        (None, None) => return Err(Error::invalid(format!("manifest {} has no source", manifest.name))),
    };
    if manifest.sha256.as_ref().is_some_and(|s| s.parse::<Digest>().ok().as_ref() != Some(&sha256)) {
        return Err(Error::invalid(format!(
            "manifest {} hashes to {sha256}, the inventory specifies another digest",
            manifest.name
        )));
    }
    let minor = inv.cluster.version.parsed()?.minor;
    let (scan, needs) =
        scan(&sha256, manifest, minor).await.context(|| format!("failed to use manifest {}", manifest.name))?;
    refuse_pulls(inv, &format!("manifest {}", manifest.name), &scan.pulls)?;
    unmet.add(
        inv,
        &format!("manifest {}", manifest.name),
        manifest.namespace.as_deref().unwrap_or("default"),
        &scan.needs,
    );
    Ok(LockedManifest {
        name: manifest.name.clone(),
        sha256,
        source,
        inputs: manifest_inputs(manifest),
        images: scan.images(),
        named: scan.named(),
        apis: scan.apis.into_iter().collect(),
        needs,
    })
}

/// The images and definitions in a manifest, and the custom resources that it needs.
async fn scan(sha256: &Digest, manifest: &RawManifest, minor: u32) -> Result<(Scan, Vec<String>)> {
    let bytes = read_cached(&cached(sha256), sha256).await?;
    let written = crate::core::text::decode(bytes).map_err(|e| Error::invalid(e.to_string()))?;
    let text = as_yaml(&written);
    check_objects(&text)?;
    refuse_removed(&written, minor)?;

    let mut scan = images_in(&text, &manifest.ignore_images)?;
    scan.add_others(&manifest.images, NamedBy::Inventory, "the inventory's `images`", &[]);
    Ok((scan, custom_resources(&text, manifest.namespace.as_deref())?))
}
