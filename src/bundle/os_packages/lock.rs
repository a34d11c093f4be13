//! Resolves the package names of the inventory to locked packages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::model::LockedPackage;
use super::origin::Origin;
use super::resolve::{Request, resolve_updates, unmet_conditions};
use super::site_list::SiteList;
use super::{Keyring, PackageIndex, deb, resolve, rpm, signed};
use crate::bundle::progress::reported;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::core::{Event, Outcome, Sink};
use crate::inventory::{Arch, Inventory, PackageKind, PackageRepository, PackageSet, Signed};
use crate::oci::http::Web;

/// Resolves `[packages]` to packages with all their dependencies. For each repository the signature of its metadata is
/// verified. The metadata contain the digest of the index, and the index those of the packages. Where only the packages
/// are signed, the signature of each package is verified. `allow_expired` accepts expired keys and metadata.
pub async fn lock_packages(inv: &Inventory, allow_expired: bool, sink: Arc<dyn Sink>) -> Result<Vec<LockedPackage>> {
    let now = (!allow_expired).then(|| chrono::Utc::now().timestamp());
    let web = Web::new(&inv.sources)?;
    let mut all = Vec::new();
    for set in &inv.packages.sets() {
        if inv.packages.names(set).is_empty() && !inv.packages.has_updates(set) {
            continue;
        }
        for arch in &inv.cluster.arch {
            let step = format!("lock/-/{set}-packages-{}", arch.as_str());
            let title = format!("{set} packages for {}", arch.as_str());
            let warn = |text: String| sink.event(&Event::Note { step: step.clone(), text: format!("Warning: {text}") });
            let found = reported(sink.as_ref(), &step, title, async {
                Ok((lock_one(&web, inv, set, *arch, now, &warn).await?, Outcome::Changed))
            })
            .await?;
            all.extend(found);
        }
    }
    Ok(all)
}

async fn lock_one(
    web: &Web<'_>,
    inv: &Inventory,
    set: &PackageSet,
    arch: Arch,
    now: Option<i64>,
    warn: &(dyn Fn(String) + Sync),
) -> Result<Vec<LockedPackage>> {
    let kind = set.kind;
    let mut catalog = PackageIndex::new(kind, arch.as_str());
    let mut origins: BTreeMap<usize, (Origin, Arc<Keyring>)> = BTreeMap::new();
    for (index, repository) in inv.packages.repositories(set) {
        let keyring = Arc::new(read_keyring(inv, repository)?);
        let reading = || format!("failed to use the repository {}", repository.name);
        let (filled, origin) = match kind {
            PackageKind::Deb => {
                let signed =
                    deb::read_release(web, repository, arch, &keyring, now).await.map_err(|e| named(reading(), e))?;
                deb::read_packages(web, &signed, repository, index, arch, catalog).await
            }
            PackageKind::Rpm => rpm::read_packages(web, repository, index, arch, &keyring, now, catalog).await,
        }
        .map_err(|e| named(reading(), e))?;
        catalog = filled;
        origins.insert(index, (origin, keyring));
    }
    let mut chosen = resolve(&catalog, &requests(inv, set), inv.packages.exclude_installed_base)?;
    let mut taken: BTreeSet<&String> = chosen.iter().map(|place| &catalog.get(*place).name).collect();
    chosen.extend(updates(inv, set, &catalog)?.into_iter().filter(|place| taken.insert(&catalog.get(*place).name)));
    chosen.sort_by_key(|place| &catalog.get(*place).name);
    unmet_conditions(&catalog, &chosen)?.into_iter().for_each(warn);

    let mut locked = Vec::new();
    for place in chosen {
        let own = catalog.get(place);
        let Some((origin, keyring)) = origins.get(&own.repository) else { continue };
        let file = own.file.as_ref().map_err(|flaw| Error::invalid(format!("{}: {flaw}", own.name)))?;
        let url = origin.url_of(web, &file.path).await?;
        let sha256 = file.checksum.sha256(web, &url).await?;
        let (signed, key) = match &origin.key {
            Some(key) => (Signed::Metadata, key.clone()),
            None => {
                let wrong = |e| named(format!("failed to use the repository {}", origin.repository), e);
                let key =
                    signed::key_of(&web.file(&url), own, &sha256, Arc::clone(keyring), now).await.map_err(wrong)?;
                (Signed::Packages, key)
            }
        };
        locked.push(LockedPackage {
            kind,
            os: set.os.clone(),
            name: own.name.clone(),
            version: own.version.clone(),
            arch,
            sha256,
            size: file.size,
            url,
            repository: origin.repository.clone(),
            release: origin.release.clone(),
            signed,
            key,
            control: own.control(),
        });
    }
    Ok(locked)
}

/// The packages that the repositories of this set list. Those with a version come first, so that they count.
fn requests(inv: &Inventory, set: &PackageSet) -> Vec<Request> {
    let mut all = Vec::new();
    for (index, repository) in inv.packages.repositories(set) {
        all.extend(repository.names.iter().map(|name| Request { repository: Some(index), ..Request::parse(name) }));
    }
    all.sort_by_key(|request| request.relation.constraint.is_none());
    all
}

/// The places of the updates that the repositories have for the lists in their `updates`, with their dependencies.
fn updates(inv: &Inventory, set: &PackageSet, catalog: &PackageIndex) -> Result<Vec<usize>> {
    let mut all = Vec::new();
    for (index, repository) in inv.packages.repositories(set) {
        let Some(path) = repository.updates.as_ref().map(|file| inv.locate(file)) else { continue };
        let shown = path.display().to_string();
        let text = limits::read(&path, limits::PACKAGE_LIST).and_then(crate::core::text::decode).map_err(|e| {
            Error::invalid(format!("failed to read {shown}, the `updates` of the repository {}", repository.name))
                .source(e)
                .hint("write it at the site with `provision node packages --out FILE`")
        })?;
        let list = SiteList::parse(&text, &shown, set)?;
        all.extend(resolve_updates(catalog, &list.updates(catalog, index), &list.present(catalog))?);
    }
    Ok(all)
}

/// Adds the name of the repository to an error, and keeps its text and hints.
fn named(attempted: String, cause: Error) -> Error {
    Error::new(cause.kind(), attempted).source(cause)
}

fn read_keyring(inv: &Inventory, repository: &PackageRepository) -> Result<Keyring> {
    let path = inv.locate(&repository.keyring);
    let shown = path.display().to_string();
    let bytes = limits::read(&path, limits::KEYRING)
        .map(crate::core::text::as_utf8)
        .context(|| format!("failed to read the keyring of the repository {}: {shown}", repository.name))
        .map_err(|e| {
            e.with_kind(crate::core::error::Kind::Invalid)
                .hint("set keyring to a file with the repository's public keys, as `gpg --export` writes it; the distribution's package with its archive keys has one")
        })?;
    Keyring::parse(&shown, &bytes)
}
