//! Verifies OpenPGP signatures with the keys of a keyring. The caller passes the time.
//!
//! The crate `pgp` (rPGP) verifies the signatures. It is written in Rust and has a permissive licence. This module
//! decides which signatures are accepted: it checks the bindings of subkeys, expiry, revocation and weak hashes.

use std::io::Read;

use pgp::composed::{CleartextSignedMessage, Deserializable as _, DetachedSignature, SignedPublicKey};
use pgp::crypto::hash::HashAlgorithm;
use pgp::packet::{Signature, SignatureType};
use pgp::types::{KeyDetails, Tag, VerifyingKey};

use crate::core::error::{Error, Result};

/// The accepted keys.
pub struct Keyring {
    keys: Vec<SignedPublicKey>,
    /// The origin of the keys, for errors.
    name: String,
}

/// The largest number of signatures of a file. Each one may require hashing all signed data.
const MAX_SIGNATURES: usize = 32;

/// Opens the signed data. Each call starts at the first byte.
pub type Open<'a> = dyn Fn() -> std::io::Result<Box<dyn Read + 'a>> + 'a;

/// Why a key does not verify a signature.
enum No {
    /// Another key created the signature.
    Other,
    /// The key created the signature, but it is not accepted, with the reason.
    Void(String),
    /// The key created the signature, but one of them has expired, with the reason.
    Expired(String),
}

impl Keyring {
    #[cfg(test)]
    pub(super) fn empty() -> Self {
        Self { keys: Vec::new(), name: String::new() }
    }

    /// Parses public keys, in binary or armored form. A file may have several armored blocks. `name` is the origin, for
    /// errors.
    pub fn parse(name: &str, bytes: &[u8]) -> Result<Self> {
        const BEGIN: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";
        let bad = |e: pgp::errors::Error| {
            Error::invalid(format!("the keyring {name} is not a list of OpenPGP public keys")).source(e.to_string())
        };
        let mut keys = Vec::new();
        match std::str::from_utf8(bytes) {
            Ok(text) if text.contains(BEGIN) => {
                for block in text.split(BEGIN).skip(1) {
                    let armored = format!("{BEGIN}{block}");
                    let (found, _) = SignedPublicKey::from_string_many(&armored).map_err(bad)?;
                    keys.extend(found.collect::<std::result::Result<Vec<_>, _>>().map_err(bad)?);
                }
            }
            _ => {
                let found = SignedPublicKey::from_bytes_many(bytes).map_err(bad)?;
                keys.extend(found.collect::<std::result::Result<Vec<_>, _>>().map_err(bad)?);
            }
        }
        if keys.is_empty() {
            return Err(Error::invalid(format!("the keyring {name} contains no public key"))
                .hint("export them with `gpg --export`, or use the file that the repository publishes"));
        }
        Ok(Self { keys, name: name.to_owned() })
    }

    /// Verifies a cleartext-signed message (`InRelease`). Returns only the signed text, and the fingerprint of the key.
    /// `now` is in seconds since 1970; `None` accepts expired keys and signatures.
    pub fn verify_cleartext(&self, what: &str, message: &str, now: Option<i64>) -> Result<(String, String)> {
        let (message, _) = CleartextSignedMessage::from_string(message)
            .map_err(|e| Error::invalid(format!("{what} is not a cleartext-signed message")).source(e.to_string()))?;
        let text = message.signed_text();
        let signer = self.verify(what, &|| Ok(Box::new(text.as_bytes())), message.signatures().iter(), now)?;
        Ok((text.replace("\r\n", "\n"), signer))
    }

    /// Verifies detached signatures (armored or binary) of `data`, and returns the fingerprint of the key that created
    /// a valid one. `now` is as for [`verify_cleartext`](Self::verify_cleartext).
    pub fn verify_detached(&self, what: &str, data: &[u8], signature: &[u8], now: Option<i64>) -> Result<String> {
        self.verify_stream(what, &|| Ok(Box::new(data)), signature, now)
    }

    /// Like [`verify_detached`](Self::verify_detached), for the data that `open` returns.
    pub fn verify_stream(&self, what: &str, open: &Open<'_>, signature: &[u8], now: Option<i64>) -> Result<String> {
        let bad = |e: pgp::errors::Error| {
            Error::invalid(format!("the signature of {what} is not an OpenPGP signature")).source(e.to_string())
        };
        let (found, _) = DetachedSignature::from_reader_many(signature).map_err(bad)?;
        let all = found.collect::<std::result::Result<Vec<_>, _>>().map_err(bad)?;
        self.verify(what, open, all.iter().map(|s| &s.signature), now)
    }

    fn verify<'s>(
        &self,
        what: &str,
        open: &Open<'_>,
        signatures: impl Iterator<Item = &'s Signature>,
        now: Option<i64>,
    ) -> Result<String> {
        let signatures: Vec<&Signature> = signatures.take(MAX_SIGNATURES + 1).collect();
        if signatures.len() > MAX_SIGNATURES {
            return Err(Error::invalid(format!("{what} has more than {MAX_SIGNATURES} signatures"))
                .hint("use another mirror of the repository: no owner signs a file that often"));
        }
        let (mut issuers, mut void, mut expired) = (Vec::new(), None, None);
        for signature in signatures {
            issuers.extend(signature.issuer_fingerprint().iter().map(|f| format!("{f:X}")));
            if signature.issuer_fingerprint().is_empty() {
                issuers.extend(signature.issuer_key_id().iter().map(|id| id.to_string().to_uppercase()));
            }
            for key in &self.keys {
                match vouches(key, signature, open, now) {
                    Ok(fingerprint) => return Ok(fingerprint),
                    Err(No::Other) => {}
                    Err(No::Void(why)) => void = Some(why),
                    Err(No::Expired(why)) => expired = Some(why),
                }
            }
        }
        if let Some(why) = expired {
            return Err(Error::invalid(format!("the signature of {what} is expired: {why}")).hint(
                "get the repository's new keys or metadata; --allow-expired accepts it, but an attacker may replay old metadata",
            ));
        }
        if let Some(why) = void {
            return Err(Error::invalid(format!("the signature of {what} is not valid: {why}"))
                .hint("the file was changed in transit, or the repository was changed"));
        }
        issuers.dedup();
        let by = if issuers.is_empty() { "an unknown key".to_owned() } else { issuers.join(", ") };
        Err(Error::invalid(format!("{what} is signed by {by}, which is not in the keyring {}", self.name))
            .hint("compare fingerprints with what the repository's owner publishes, then add that key to the keyring"))
    }
}

/// Verifies that `key` or one of its signing subkeys created `signature`, and that the key is accepted. Returns the
/// fingerprint of the primary key.
fn vouches(key: &SignedPublicKey, signature: &Signature, open: &Open<'_>, now: Option<i64>) -> Result<String, No> {
    let primary = &key.primary_key;
    let subkey = key.public_subkeys.iter().find(|s| issued(signature, &s.key));
    let own = issued(signature, primary);
    if !own && subkey.is_none() {
        return Err(No::Other);
    }
    let id = primary.fingerprint().to_string().to_uppercase();
    if !matches!(signature.typ(), Some(SignatureType::Binary | SignatureType::Text)) {
        return Err(No::Void("it is not a signature over a document".into()));
    }
    if !strong(signature) {
        return Err(No::Void(format!("key {id} signed it with the weak hash {:?}", signature.hash_alg())));
    }
    let bad = |_| No::Void(format!("it is not what key {id} signed"));
    let data = open().map_err(|e| No::Void(format!("what key {id} signed cannot be read: {e}")))?;
    match subkey {
        Some(subkey) if !own => signature.verify(&subkey.key, data).map_err(bad)?,
        _ => signature.verify(primary, data).map_err(bad)?,
    }
    if key.details.revocation_signatures.iter().any(|r| r.verify_key(primary).is_ok()) {
        return Err(No::Void(format!("key {id} is revoked")));
    }
    let users = key.details.users.iter().flat_map(|u| {
        u.signatures.iter().filter(|s| {
            s.typ() != Some(SignatureType::CertRevocation)
                && s.verify_certification(primary, Tag::UserId, &u.id).is_ok()
        })
    });
    let direct = key.details.direct_signatures.iter().filter(|s| s.verify_key(primary).is_ok());
    let Some(latest) = users.chain(direct).max_by_key(|s| s.created().map(|t| t.as_secs())) else {
        return Err(No::Void(format!("key {id} has no self-signature")));
    };
    in_time(primary, latest, now).map_err(|why| No::Expired(format!("key {id} {why}")))?;
    match subkey {
        Some(subkey) if !own => {
            let revoked = |s: &&Signature| s.typ() == Some(SignatureType::SubkeyRevocation);
            let valid = |s: &&Signature| s.verify_subkey_binding(primary, &subkey.key).is_ok();
            if subkey.signatures.iter().filter(revoked).any(|s| valid(&s)) {
                return Err(No::Void(format!("the subkey of {id} that signed it is revoked")));
            }
            let bound = subkey.signatures.iter().filter(|s| !revoked(s)).filter(valid);
            let bound = bound.max_by_key(|s| s.created().map(|t| t.as_secs()));
            let back = bound.filter(|s| s.key_flags().sign()).and_then(|s| Some((s, s.embedded_signature()?)));
            let Some((binding, back)) = back else {
                return Err(No::Void(format!("the subkey of {id} that signed it is not a signing key")));
            };
            if back.verify_primary_key_binding(&subkey.key, primary).is_err() {
                return Err(No::Void(format!("the subkey that signed it is not a subkey of {id}")));
            }
            in_time(&subkey.key, binding, now).map_err(|why| No::Expired(format!("the subkey of {id} {why}")))?;
        }
        _ => {
            let flags = latest.key_flags();
            if flags.certify() && !flags.sign() {
                return Err(No::Void(format!("key {id} is not a signing key")));
            }
        }
    }
    let ends = signature.signature_expiration_time().and_then(|d| d.as_secs()).map_or(0, i64::from);
    let made = signature.created().map_or(0, |t| i64::from(t.as_secs()));
    if ends != 0 && now.is_some_and(|now| made + ends < now) {
        return Err(No::Expired("its validity period has ended".into()));
    }
    Ok(id)
}

fn issued(signature: &Signature, key: &impl KeyDetails) -> bool {
    let (ids, prints) = (signature.issuer_key_id(), signature.issuer_fingerprint());
    prints.iter().any(|f| **f == key.fingerprint()) || ids.iter().any(|id| **id == key.legacy_key_id())
}

fn strong(signature: &Signature) -> bool {
    use HashAlgorithm::{Sha3_256, Sha3_512, Sha256, Sha384, Sha512};
    matches!(signature.hash_alg(), Some(Sha256 | Sha384 | Sha512 | Sha3_256 | Sha3_512))
}

/// Returns an error when the key has expired. `binding` contains its lifetime.
fn in_time(key: &impl VerifyingKey, binding: &Signature, now: Option<i64>) -> std::result::Result<(), String> {
    let lives_s = binding.key_expiration_time().and_then(|lives| lives.as_secs());
    let (Some(now), Some(lives_s)) = (now, lives_s) else { return Ok(()) };
    let ends = i64::from(key.created_at().as_secs()) + i64::from(lives_s);
    if ends >= now {
        return Ok(());
    }
    let day = chrono::DateTime::from_timestamp(ends, 0).map(|t| t.format("%Y-%m-%d").to_string());
    Err(format!("expired on {}", day.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A packet with any bytes, in the armor of `kind`.
    fn armored(kind: &str, bytes: &[u8]) -> String {
        use base64::Engine as _;
        let body = base64::engine::general_purpose::STANDARD.encode(bytes);
        format!("-----BEGIN PGP {kind}-----\n\n{body}\n-----END PGP {kind}-----\n")
    }

    proptest! {
        #[test]
        fn openpgp_parser_does_not_panic_on_arbitrary_bytes(
            bytes in prop::collection::vec(any::<u8>(), 0..200), text in "(\\PC|\n){0,80}",
        ) {
            // With the tag of a key or signature, the parser reads more of the packet.
            for tag in [0x99_u8, 0x89, 0xc6, 0xc2] {
                let length = u16::try_from(bytes.len()).unwrap_or(0).to_be_bytes();
                let packet = [&[tag][..], &length, &bytes].concat();
                let _ = Keyring::parse("the test", &packet);
                let _ = Keyring::parse("the test", armored("PUBLIC KEY BLOCK", &packet).as_bytes());
                let none = Keyring::empty();
                let _ = none.verify_detached("the test", &bytes, armored("SIGNATURE", &packet).as_bytes(), Some(0));
                let message = format!("-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA512\n\n{text}\n{}", armored("SIGNATURE", &packet));
                prop_assert!(none.verify_cleartext("the test", &message, Some(0)).is_err());
                prop_assert!(none.verify_cleartext("the test", &text, None).is_err());
            }
        }
    }
}
