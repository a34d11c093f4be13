//! Reads a deb repository: its signature, its Release file and its indices.

use super::fetch::unpack;
use super::origin::Origin;
use super::{Keyring, PackageIndex, ReleaseFile, parse_release, read_index};
use crate::bundle::fetch::fetch;
use crate::bundle::proven::Proven;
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
    let origin = Origin { repository: repository.name.clone(), base, release: url, key: Some(key) };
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
    let flat = repository.components.is_empty();
    let indices: Vec<String> = if flat {
        vec!["Packages".into()]
    } else {
        repository.components.iter().map(|c| format!("{c}/binary-{}/Packages", arch.as_str())).collect()
    };
    for name in indices {
        let (path, digest, _, unpacked) = signed.release.index(&signed.origin.release, &name)?;
        let url = match path.rsplit_once('/') {
            Some((dir, _)) if signed.release.by_hash => {
                format!("{}/{dir}/by-hash/SHA256/{}", signed.dir, digest.hex())
            }
            None if signed.release.by_hash => format!("{}/by-hash/SHA256/{}", signed.dir, digest.hex()),
            _ => format!("{}/{path}", signed.dir),
        };
        let file = fetch(&web.file(&url).within(limits::PACKAGE_INDEX), &digest, &|_, _| {}).await?;
        catalog = tokio::task::spawn_blocking(move || {
            let packed = Proven::of_cache(&file, &digest)?;
            unpack(packed.reader(), &path, unpacked, |reader| {
                read_index(&url, reader, index, arch.as_str(), &mut catalog)
            })?;
            Ok::<_, Error>(catalog)
        })
        .await
        .context(|| "failed to read an index".into())??;
    }
    let mut origin = signed.origin.clone();
    if flat {
        // The paths in a flat repository are relative to its Release file.
        origin.base.clone_from(&signed.dir);
    }
    Ok((catalog, origin))
}
