//! Verifies the signature inside a package, for repositories without signed metadata.
//!
//! Metadata without a signature only locate a package. The signed header must be that of the requested package.
//! Otherwise an attacker who changes the metadata could replace it by an older or another package of the same owner.
//! The dependencies in the metadata are not verified, but rpm checks those in the signed headers during the
//! installation.

use std::sync::Arc;

use super::{Candidate, Keyring, check_rpm};
use crate::bundle::download::transfer::fetch;
use crate::bundle::store::verified_copy::Proven;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::oci::http::WebRequest;

/// Downloads a package, verifies its signature and returns the fingerprint of the key. `now` is in seconds since 1970;
/// `None` accepts expired keys.
///
/// Errors (`Invalid`): no valid signature by a key of the keyring, or another package than in the metadata.
pub(super) async fn key_of(
    ask: &WebRequest<'_>,
    package: &Candidate,
    digest: &Digest,
    keyring: Arc<Keyring>,
    now: Option<i64>,
) -> Result<String> {
    let path = fetch(ask, digest, &|_, _| {}).await?;
    let (digest, url) = (digest.clone(), ask.url.clone());
    let work = tokio::task::spawn_blocking(move || {
        let proven = Proven::of_cache(&path, &digest)?;
        check_rpm(&url, &keyring, &|| Ok(Box::new(proven.reader())), now)
    });
    let signed = work.await.context(|| format!("failed to read {}", ask.url))??;
    if let Some(module) = &signed.module {
        return Err(Error::invalid(format!("{} is a package of the module {module}", ask.url))
            .hint("packages of modules are not used: name another repository that has it, or another package"));
    }
    let arch = package.control().remove("Arch").unwrap_or_default();
    let wanted = (&package.name, &package.version, &arch);
    if wanted == (&signed.name, &signed.version, &signed.arch) {
        return Ok(signed.key);
    }
    Err(Error::invalid(format!(
        "{} is {} {} for {} by its signed header, and {} {} for {arch} by the repository's metadata",
        ask.url, signed.name, signed.version, signed.arch, package.name, package.version
    ))
    .hint("the metadata were changed in transit, or the mirror is broken: use another mirror, over https://"))
}
