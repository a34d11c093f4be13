//! Converts a public key of Ed25519 to the format of minisign.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};

use crate::core::error::{Error, Result};
use crate::core::limits;
use crate::inventory::PublicKey;

/// The DER of a SubjectPublicKeyInfo of Ed25519, up to the key (RFC 8410).
const BEFORE_KEY: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// Reads a key in PEM or DER, or its 32 bytes in base64. Its id is derived from it, so it is the same each time.
///
/// Errors (`Invalid`): the file cannot be read, or has something else.
pub fn import_key(path: &Path) -> Result<PublicKey> {
    let unusable = || {
        Error::invalid(format!("{} is not a public key of Ed25519", path.display()))
            .hint("export the public key in PEM, in DER, or as its 32 bytes in base64; RSA and ECDSA are not supported")
    };
    let content = limits::read(path, limits::TEXT_FILE).map_err(|cause| unusable().source(cause))?;

    let text = String::from_utf8_lossy(&content);
    let encoded: String = text.lines().filter(|line| !line.starts_with("-----")).map(str::trim).collect();
    let decoded = STANDARD.decode(encoded).unwrap_or_default();
    let key = content.strip_prefix(&BEFORE_KEY).or(decoded.strip_prefix(&BEFORE_KEY)).unwrap_or(&decoded);
    if key.len() != 32 {
        return Err(unusable());
    }

    let hash = Sha256::digest(key);
    STANDARD.encode([b"Ed".as_slice(), &hash[..8], key].concat()).parse()
}
