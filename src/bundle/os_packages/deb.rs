//! Reads a deb repository: its signature, its Release file and its indices.

use std::path::PathBuf;

use super::fetch::unpack;
use super::origin::Origin;
use super::{IndexFile, Keyring, PackageIndex, ReleaseFile, parse_release, read_index};
use crate::bundle::download::transfer::fetch;
use crate::bundle::store::verified_copy::Proven;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::inventory::{Arch, PackageRepository};
use crate::oci::http::Web;

/// A Release file with a verified signature.
pub(super) struct Signed {
    release: ReleaseFile,
    /// The directory that the paths in the Release file are relative to.
    dir: String,
    origin: Origin,
}

/// Downloads InRelease (or Release and Release.gpg) and verifies its signature, suite and expiry. `now` is in seconds
/// since 1970; `None` accepts expired keys and files.
pub(super) async fn read_release(
    web: &Web<'_>,
    repository: &PackageRepository,
    arch: Arch,
    keyring: &Keyring,
    now: Option<i64>,
) -> Result<Signed> {
    let base = repository.url.replace("{arch}", arch.as_str()).trim_end_matches('/').to_owned();
    let suite = repository.suite.as_deref().unwrap_or_default();
    let dir = match suite.strip_suffix('/') {
        Some(flat) => join(&base, flat.trim_start_matches("./").trim_matches('.')),
        None => format!("{base}/dists/{suite}"),
    };
    let signed = format!("{dir}/InRelease");
    let (url, text, key) = if let Some(bytes) = web.file(&signed).bytes(limits::PACKAGE_RELEASE).await? {
        let message =
            String::from_utf8(bytes).map_err(|e| Error::invalid(format!("{signed} is not UTF-8 text")).source(e))?;
        let (text, key) = keyring.verify_cleartext(&signed, &message, now)?;
        (signed, text, key)
    } else {
        let url = format!("{dir}/Release");
        let missing = |what: &str| {
            Error::invalid(format!("{what} does not exist"))
                .hint("check url and suite; a repository without a signature is not used")
        };
        let bytes = web.file(&url).bytes(limits::PACKAGE_RELEASE).await?.ok_or_else(|| missing(&signed))?;
        let detached = format!("{url}.gpg");
        let signature = web.file(&detached).bytes(limits::PACKAGE_RELEASE).await?.ok_or_else(|| missing(&detached))?;
        let key = keyring.verify_detached(&url, &bytes, &signature, now)?;
        let text =
            String::from_utf8(bytes).map_err(|e| Error::invalid(format!("{url} is not UTF-8 text")).source(e))?;
        (url, text, key)
    };
    let release = parse_release(&url, &text)?;
    release.refuse_other_suite(&url, suite)?;
    if let Some(now) = now {
        release.refuse_expired(&url, now)?;
    }
    let other_base = Some(dir.clone()).filter(|dir| suite.ends_with('/') && *dir != base);
    let origin = Origin { repository: repository.name.clone(), base, other_base, release: url, key: Some(key) };
    Ok(Signed { release, dir, origin })
}

fn join(base: &str, path: &str) -> String {
    if path.is_empty() { base.to_owned() } else { format!("{base}/{path}") }
}

/// Adds the packages of the repository to the catalog. Returns it with their origin.
pub(super) async fn read_packages(
    web: &Web<'_>,
    signed: &Signed,
    repository: &PackageRepository,
    index: usize,
    arch: Arch,
    mut catalog: PackageIndex,
) -> Result<(PackageIndex, Origin)> {
    for forms in indices(signed, repository, arch)? {
        let (url, form, file) = download(web, signed, forms).await?;
        let preference = signed.release.preference;
        catalog = tokio::task::spawn_blocking(move || {
            let packed = Proven::of_cache(&file, &form.digest)?;
            unpack(packed.reader(), &form.path, form.unpacked, |reader| {
                read_index(&url, reader, index, preference, &mut catalog)
            })?;
            Ok::<_, Error>(catalog)
        })
        .await
        .context(|| "failed to read an index".into())??;
    }
    Ok((catalog, signed.origin.clone()))
}

/// The forms of each index with packages for this architecture.
fn indices(signed: &Signed, repository: &PackageRepository, arch: Arch) -> Result<Vec<Vec<IndexFile>>> {
    let release = &signed.release;
    let of_component = |component: &String| {
        let arches = [arch.as_str()].into_iter().chain(release.has_binary_all.then_some("all"));
        arches.map(|arch| format!("{component}/binary-{arch}/Packages")).collect::<Vec<_>>()
    };
    let flat = repository.components.is_empty().then(|| vec!["Packages".to_owned()]);
    let mut all = Vec::new();
    for names in repository.components.iter().map(of_component).chain(flat) {
        let listed: Vec<_> = names.iter().map(|name| release.forms(name)).filter(|forms| !forms.is_empty()).collect();
        if listed.is_empty() {
            return Err(Error::invalid(format!("{} lists no {}", signed.origin.release, names.join(" and no ")))
                .hint("check that the suite has this component and architecture"));
        }
        all.extend(listed);
    }
    Ok(all)
}

/// Downloads the first form of an index that the server has. Mirrors omit forms, and the directories `by-hash`.
async fn download(web: &Web<'_>, signed: &Signed, forms: Vec<IndexFile>) -> Result<(String, IndexFile, PathBuf)> {
    let mut first_error = None;
    for form in forms {
        let dir = form.path.rsplit_once('/').map_or(signed.dir.clone(), |(dir, _)| join(&signed.dir, dir));
        let by_hash = signed.release.by_hash.then(|| format!("{dir}/by-hash/SHA256/{}", form.digest.hex()));
        for url in by_hash.into_iter().chain([join(&signed.dir, &form.path)]) {
            let request = web.file(&url).within(limits::PACKAGE_INDEX);
            match fetch(&request, &form.digest, &|_, _| {}).await {
                Ok(file) => return Ok((url, form, file)),
                Err(error) if request.is_missing().await => first_error = first_error.or(Some(error.to_string())),
                Err(error) => return Err(error),
            }
        }
    }
    Err(Error::failed(format!("the server has no form of an index that {} lists", signed.origin.release))
        .source(first_error.unwrap_or_default())
        .hint("the mirror is incomplete or is being updated: try again later, or use another mirror"))
}
