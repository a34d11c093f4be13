//! Reads an rpm repository: its signature, repomd.xml and primary index.

use std::io::{BufRead, Read as _};

use super::fetch::unpack;
use super::origin::Origin;
use super::{Index, Keyring, Modules, PackageIndex, parse_repomd, read_primary};
use crate::bundle::download::transfer::fetch;
use crate::bundle::store::verified_copy::Proven;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::inventory::{Arch, PackageRepository, Signed};
use crate::oci::http::Web;

/// The name of an architecture in rpm.
fn rpm_arch(arch: Arch) -> &'static str {
    match arch {
        Arch::Amd64 => "x86_64",
        Arch::Arm64 => "aarch64",
    }
}

/// Adds the packages of the repository to the catalog. Returns it with their origin. `now` is in seconds since 1970;
/// `None` accepts expired keys and signatures.
pub(super) async fn read_packages(
    web: &Web<'_>,
    repository: &PackageRepository,
    index: usize,
    arch: Arch,
    keyring: &Keyring,
    now: Option<i64>,
    mut catalog: PackageIndex,
) -> Result<(PackageIndex, Origin)> {
    let base = repository.url.replace("{arch}", rpm_arch(arch)).trim_end_matches('/').to_owned();
    let release = format!("{base}/repodata/repomd.xml");
    let repomd = web.file(&release).bytes(limits::PACKAGE_RELEASE).await?.ok_or_else(|| {
        Error::invalid(format!("{release} does not exist")).hint("set url to the directory that `repodata` is in")
    })?;
    let key = match repository.signed {
        Signed::Metadata => Some(signer(web, &release, &repomd, keyring, now).await?),
        // The signature of each chosen package is verified later.
        Signed::Packages => None,
    };
    let repomd = parse_repomd(&release, &repomd)?;
    let modules = match &repomd.modules {
        Some(part) => {
            let url = format!("{base}/{}", part.path);
            read(web, &url, part, move |what, reader| {
                let mut text = String::new();
                reader
                    .take(Modules::MOST + 1)
                    .read_to_string(&mut text)
                    .context(|| format!("failed to read {what}"))?;
                Modules::parse(what, &text)
            })
            .await?
        }
        None => Modules::default(),
    };
    let url = format!("{base}/{}", repomd.primary.path);
    let catalog = read(web, &url, &repomd.primary, move |what, reader| {
        read_primary(what, reader, index, rpm_arch(arch), &modules, &mut catalog)?;
        Ok(catalog)
    })
    .await?;
    Ok((catalog, Origin { repository: repository.name.clone(), base, other_base: None, release, key }))
}

/// Verifies the signature of the metadata and returns the fingerprint of the key.
async fn signer(web: &Web<'_>, release: &str, repomd: &[u8], keyring: &Keyring, now: Option<i64>) -> Result<String> {
    let detached = format!("{release}.asc");
    let signature = web.file(&detached).bytes(limits::PACKAGE_RELEASE).await?.ok_or_else(|| {
        Error::invalid(format!("{detached} does not exist: the metadata are not signed")).hint(
            "where the packages themselves are signed, as those of RHEL, EPEL and Fedora are, add signed = \"packages\"; a repository without signatures is not used",
        )
    })?;
    keyring.verify_detached(release, repomd, &signature, now)
}

/// Downloads an index, and passes the decompressed data to `read`.
async fn read<T: Send + 'static>(
    web: &Web<'_>,
    url: &str,
    index: &Index,
    read: impl FnOnce(&str, &mut dyn BufRead) -> Result<T> + Send + 'static,
) -> Result<T> {
    let digest = index.checksum.sha256(web, url).await?;
    let file = fetch(&web.file(url).within(limits::PACKAGE_INDEX), &digest, &|_, _| {}).await?;
    let (url, index) = (url.to_owned(), index.clone());
    let work = tokio::task::spawn_blocking(move || {
        let packed = Proven::of_cache(&file, &digest)?;
        unpack(packed.reader(), &index.path, index.unpacked, |reader| read(&url, reader))
    });
    work.await.context(|| "failed to read an index".into())?
}
