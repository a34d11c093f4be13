//! A line of a journal with a signature as the last field of its JSON object.
//!
//! The key signs a fixed sentence with the digest of the line. It never signs text of a node, and the signature is not
//! valid for a bundle, a plan or a backup.

use crate::bundle::{SigningKey, parse_minisig, verify_minisig};
use crate::core::Digest;
use crate::core::error::Result;
use crate::inventory::PublicKey;

/// This text cannot occur inside a JSON string, where quotes are escaped.
const FIELD: &str = ",\"signature\":";
const COMMENT: &str = "journal";

/// What is signed for a line that has `fields` before its signature.
fn statement(fields: &str) -> String {
    format!("provision journal line {}\n", Digest::of(fields.as_bytes()))
}

/// Adds the signature to `line`, a JSON object with at least one field.
pub(super) fn sign(line: &str, key: &SigningKey) -> Result<String> {
    let fields = line.strip_suffix('}').unwrap_or(line);
    let signature = key.sign_reader(statement(fields).as_bytes(), COMMENT, COMMENT)?;
    Ok(format!("{fields}{FIELD}{}}}", serde_json::Value::from(String::from_utf8_lossy(&signature))))
}

/// Whether `key` signed all fields of this line.
pub(super) fn is_signed(line: &[u8], key: &PublicKey) -> bool {
    let verified = || {
        let (fields, text) = std::str::from_utf8(line).ok()?.strip_suffix('}')?.rsplit_once(FIELD)?;
        let (_, signature) = parse_minisig(serde_json::from_str::<String>(text).ok()?.as_bytes())?;
        verify_minisig(key, &signature, statement(fields).as_bytes()).ok()
    };
    verified().is_some()
}
