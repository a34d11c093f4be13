//! The releases that the sources have after those of a lock.

use serde::Serialize;

use super::file::{Lock, LockedFile};
use super::semver::SemVer;
use crate::bundle::charts::listed_versions;
use crate::core::error::{Error, Result};
use crate::core::image::ImageName;
use crate::core::limits;
use crate::core::version::Release;
use crate::inventory::{Chart, ChartFrom, Inventory};
use crate::oci::http::Web;
use crate::oci::pull::Registries;

/// One part of a lock.
#[derive(Debug, Serialize)]
pub struct Part {
    pub name: String,
    pub locked: String,
    /// The newest patch release of the locked version, and the newest release after that.
    pub updates: Vec<Update>,
    /// Why its releases are unknown.
    pub error: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct Update {
    pub version: String,
    /// The line of the inventory that selects it, and its table.
    pub line: String,
    pub table: String,
}

impl Part {
    fn new(name: &str, locked: &str, table: &str, key: &str, versions: Result<Vec<String>>) -> Self {
        let update =
            |version: String| Update { line: format!("{key} = \"{version}\""), table: table.to_owned(), version };
        let newer = versions.and_then(|all| newer(locked, &all));
        Self {
            name: name.to_owned(),
            locked: locked.to_owned(),
            error: newer.as_ref().err().map(Error::in_short),
            updates: newer.into_iter().flatten().map(update).collect(),
        }
    }
}

/// Queries the sources of Kubernetes, of the runtime and of the charts.
pub async fn outdated(inv: &Inventory, lock: &Lock) -> Result<Vec<Part>> {
    let registries = Registries::new(&inv.sources)?;
    let (web, sources) = (&registries.web, &inv.sources);

    let versions = of_kubernetes(web, &lock.kubernetes).await;
    let mut all = vec![Part::new("kubernetes", &lock.kubernetes, "[cluster]", "version", versions)];

    for (name, base) in [
        ("containerd", &sources.containerd),
        ("runc", &sources.runc),
        ("cni-plugins", &sources.cni_plugins),
        ("crictl", &sources.crictl),
    ] {
        let Some(file) = lock.files.iter().find(|file| file.name == name) else { continue };
        let key = format!("{}_version", name.replace('-', "_"));
        all.push(Part::new(name, &file.version, "[runtime]", &key, of_file(web, base, file).await));
    }

    // The other charts of a component follow its version.
    let is_part =
        |chart: &Chart| inv.platform.entries().flat_map(|entry| &entry.parts).any(|part| part.name == chart.name);
    for chart in inv.charts.iter().filter(|chart| chart.source.path.is_none() && !is_part(chart)) {
        let Some(locked) = lock.charts.iter().find(|own| own.name == chart.name && own.namespace == chart.namespace)
        else {
            continue;
        };
        let component = inv.platform.entries().find(|entry| entry.name == chart.name);
        let table = component.map_or("[[charts]]".to_owned(), |entry| format!("platform.{}", entry.layer));
        all.push(Part::new(&chart.name, &locked.version, &table, "version", of_chart(&registries, chart).await));
    }
    Ok(all)
}

/// Prereleases count only after a locked one, and while no final release follows it.
fn newer(locked: &str, versions: &[String]) -> Result<Vec<String>> {
    let locked = SemVer::parse(locked).ok_or_else(|| Error::failed(format!("`{locked}` is not a semantic version")))?;
    let mut later: Vec<(SemVer, &String)> =
        versions.iter().filter_map(|text| Some((SemVer::parse(text)?, text))).collect();
    if !later.iter().any(|(version, _)| version.is_final || !locked.is_final) {
        return Err(Error::failed("the source lists no release"));
    }

    later.retain(|(version, _)| *version > locked);
    if locked.is_final || later.iter().any(|(version, _)| version.is_final) {
        later.retain(|(version, _)| version.is_final);
    }

    let minor = |version: &SemVer| (version.release.major(), version.release.minor());
    let patch = later.iter().filter(|(version, _)| minor(version) == minor(&locked)).max();
    let mut both: Vec<String> = patch.into_iter().chain(later.iter().max()).map(|(_, text)| (*text).clone()).collect();
    both.dedup();
    Ok(both)
}

async fn listing(web: &Web<'_>, url: &str) -> Result<String> {
    web.file(url).text(limits::CHART_INDEX).await?.ok_or_else(|| Error::failed(format!("there is no {url}")))
}

/// An upgrade cannot skip a minor version, so only the next one is queried.
async fn of_kubernetes(web: &Web<'_>, locked: &str) -> Result<Vec<String>> {
    let minor = locked.parse::<Release>()?.minor();
    let marker = |minor: u32| format!("{}/stable-1.{minor}.txt", web.sources().kubernetes);

    let mut all = vec![listing(web, &marker(minor)).await?];
    all.extend(web.file(marker(minor.saturating_add(1))).text(limits::METADATA).await?);
    Ok(all.iter().map(|text| text.trim().trim_start_matches('v').to_owned()).collect())
}

/// GitHub lists all tags for git without the rate limit of its API. A mirror has a listing of its directory.
async fn of_file(web: &Web<'_>, base: &str, file: &LockedFile) -> Result<Vec<String>> {
    let (url, before) = match base.strip_suffix("/releases/download") {
        Some(repository) => (format!("{repository}/info/refs?service=git-upload-pack"), " refs/tags/v"),
        None => (format!("{base}/"), "href=\"v"),
    };
    let text = listing(web, &url).await?;
    let mut versions: Vec<String> =
        text.split(before).skip(1).filter_map(|rest| rest.split(['\n', '/', '"']).next()).map(str::to_owned).collect();

    // A tag comes before its files.
    for version in newer(&file.version, &versions)? {
        if web.file(file.url.replace(&file.version, &version)).is_missing().await {
            versions.retain(|other| *other != version);
        }
    }
    Ok(versions)
}

async fn of_chart(registries: &Registries<'_>, chart: &Chart) -> Result<Vec<String>> {
    match chart.source.form() {
        Some(ChartFrom::Repo { url, chart }) => {
            let index = listing(&registries.web, &format!("{}/index.yaml", url.trim_end_matches('/'))).await?;
            listed_versions(&index, url, chart)
        }
        Some(ChartFrom::Oci(reference)) => {
            // A tag cannot contain `+`, so helm writes `_`.
            let tags = registries.tags(&ImageName::parse(&format!("{reference}:latest"))?).await?;
            Ok(tags.iter().map(|tag| tag.replace('_', "+")).collect())
        }
        Some(ChartFrom::Path(_)) | None => Ok(Vec::new()),
    }
}
