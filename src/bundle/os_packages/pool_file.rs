//! A file of a repository, as its signed metadata describe it.

use sha2::{Digest as _, Sha512};

use crate::bundle::download::transfer::into_cache;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::limits;
use crate::oci::http::Web;

/// The file of a package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolFile {
    /// Its path, relative to the base URL of the repository. That of an rpm may be a URL.
    pub path: String,
    /// Its size in bytes.
    pub size: u64,
    pub checksum: Checksum,
}

/// A secure digest of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Checksum {
    Sha256(Digest),
    /// In hexadecimal digits.
    Sha512(String),
}

impl Checksum {
    /// Reads a digest of this algorithm. `None` for an algorithm that is not secure, or not known.
    pub(super) fn read(algorithm: &str, hex: &str) -> Result<Option<Self>> {
        Ok(match algorithm {
            "sha256" => Some(Self::Sha256(hex.trim().parse()?)),
            "sha512" => Some(Self::Sha512(hex.trim().to_ascii_lowercase())),
            _ => None,
        })
    }

    /// The SHA-256 digest, which locks and the cache use. For another algorithm, the file is downloaded into the cache.
    ///
    /// Errors (`Invalid`): the file is missing, or does not have this checksum.
    pub(super) async fn sha256(&self, web: &Web<'_>, url: &str) -> Result<Digest> {
        let expected = match self {
            Self::Sha256(digest) => return Ok(digest.clone()),
            Self::Sha512(expected) => expected.clone(),
        };
        let incomplete = "the mirror is incomplete or is being updated: try again later, or use another mirror";
        let bytes = web.file(url).bytes(limits::PACKAGE_INDEX).await?;
        let bytes = bytes.ok_or_else(|| Error::invalid(format!("{url} does not exist")).hint(incomplete))?;
        let shown = url.to_owned();
        let work = tokio::task::spawn_blocking(move || {
            let actual: String = Sha512::digest(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
            if actual != expected {
                return Err(Error::invalid(format!("{shown} does not have the SHA-512 digest of the metadata"))
                    .hint(incomplete));
            }
            into_cache(&mut &bytes[..])
        });
        work.await.context(|| format!("failed to read {url}"))?
    }
}
