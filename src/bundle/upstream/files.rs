//! Verifies detached signatures of files. Files are streamed, because they may be larger than the memory.

use crate::bundle::os_packages::{Keyring, Open};
use crate::bundle::signing::trust::{parse_minisig, verify_minisig};
use crate::core::error::{Error, Result};
use crate::inventory::PublicKey;

/// Verifies a minisign signature and returns the id of the key.
///
/// Errors (`Invalid`): the file is not a signature, has the legacy format, or is not a signature of these bytes by this
/// key.
pub(super) fn minisign_holds(key: &PublicKey, what: &str, open: &Open<'_>, signature: &[u8]) -> Result<String> {
    let bad = |why: String| Error::invalid(format!("the signature of {what} {why}"));
    let (id, parsed) = parse_minisig(signature).ok_or_else(|| bad("is not a signature in minisign's format".into()))?;
    if id != key.id() {
        return Err(bad(format!("is by the key {id}, the inventory names {}", key.id())));
    }
    if !parsed.is_prehashed() {
        return Err(bad("has the legacy form without a prehash, which is not accepted".into()));
    }
    let reader = open().map_err(|e| Error::failed(format!("failed to read {what}")).source(e))?;
    verify_minisig(key, &parsed, reader).map_err(|e| {
        bad(format!("is not valid: the file or the signature is not what the key {id} signed")).source(e)
    })?;
    Ok(id)
}

/// Verifies an OpenPGP signature and returns the fingerprint of the key. Expired keys are accepted: a release remains
/// in use after its key has expired, and the lock pins the release.
pub(super) fn openpgp_holds(keys: &Keyring, what: &str, open: &Open<'_>, signature: &[u8]) -> Result<String> {
    keys.verify_stream(what, open, signature, None)
}
