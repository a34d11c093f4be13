//! Verifies the signatures of a bundle, and decides whether they are sufficient. Pure: the caller passes the date.

use std::collections::BTreeSet;
use std::io::{self, Read, Seek, SeekFrom};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::NaiveDate;
use minisign::{PError, PublicKey as Key, SignatureBox};
use serde::Serialize;

use crate::core::error::{Error, Result};
use crate::inventory::{PublicKey, Trust, key_id};

/// The prefix of the expiry date in a trusted comment. The signature is valid until the end of that day (UTC).
const EXPIRES: &str = "expires:";

/// The signers of the inventory, and the required number of signatures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    signers: Vec<(String, PublicKey)>,
    threshold: usize,
    accept_unsigned: bool,
}

impl Policy {
    /// Requires signatures by `threshold` of these signers, each with name and key. A duplicate key counts once, with
    /// its first name. `accept_unsigned` accepts fewer signatures. A threshold of 0 becomes 1, because 0 would accept
    /// every bundle.
    #[must_use]
    pub fn new(signers: Vec<(String, PublicKey)>, threshold: usize, accept_unsigned: bool) -> Self {
        let mut distinct: Vec<(String, PublicKey)> = Vec::new();
        for (name, key) in signers {
            if !distinct.iter().any(|(_, k)| *k == key) {
                distinct.push((name, key));
            }
        }
        Self { signers: distinct, threshold: threshold.max(1), accept_unsigned }
    }

    /// The policy of an inventory. Without `[trust]` there are no signers, and no bundle is accepted.
    ///
    /// # Errors
    /// [`crate::core::error::Kind::Invalid`] when a key cannot be read.
    pub fn of(trust: &Trust) -> Result<Self> {
        let read = |s: &crate::inventory::Signer| s.key.parse().map(|key| (s.name.clone(), key));
        let signers = trust.signers.iter().map(read).collect::<Result<Vec<_>>>()?;
        let threshold = usize::try_from(trust.threshold).unwrap_or(usize::MAX);
        Ok(Self::new(signers, threshold, trust.allow_unsigned_bundle.is_some()))
    }

    /// Whether the policy has no signers.
    #[must_use]
    pub fn trusts_nobody(&self) -> bool {
        self.signers.is_empty()
    }

    /// The number of required signatures.
    #[must_use]
    pub fn threshold(&self) -> usize {
        self.threshold
    }
}

/// The result for one signature file of a bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CheckedSignature {
    /// The name of the file, which is not verified.
    pub file: String,
    /// The key id in the signature; `None` when the file cannot be read. It is not verified.
    pub key_id: Option<String>,
    /// The signer with this key id.
    pub signer: Option<String>,
    /// The trusted comment, when the signature is valid.
    pub comment: Option<String>,
    /// The result of the verification.
    pub status: SignatureStatus,
}

/// The result of verifying a signature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub enum SignatureStatus {
    /// A valid signature by a signer.
    Valid {
        /// The last day on which it is valid; `None` when it does not expire.
        until: Option<NaiveDate>,
    },
    /// The key is not that of a signer, so the signature cannot be verified.
    UnknownKey,
    /// A correct signature that has expired.
    Expired {
        /// The last day on which it was valid.
        until: NaiveDate,
    },
    /// The file is not a signature, or not a correct one of this bundle by that key.
    Wrong {
        /// The reason.
        reason: String,
    },
}

/// The decision about a bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub enum Verdict {
    /// There are enough signatures.
    Trusted,
    /// There are too few signatures, but the inventory accepts unsigned bundles.
    AcceptedUnsigned,
    /// There are too few signatures, or a wrong one.
    Refused,
}

/// Verifies signature files, each with name and bytes, of `data`.
#[must_use]
pub fn check_signatures(
    data: &[u8],
    files: &[(String, Vec<u8>)],
    policy: &Policy,
    today: NaiveDate,
) -> Vec<CheckedSignature> {
    files.iter().map(|(name, bytes)| check_signature(data, name, bytes, policy, today)).collect()
}

/// The number of different signers with a valid signature.
#[must_use]
pub fn count(seen: &[CheckedSignature]) -> usize {
    valid_signers(seen).len()
}

/// The names of the signers with a valid signature, sorted.
#[must_use]
pub fn valid_signers(signatures: &[CheckedSignature]) -> Vec<String> {
    let valid = signatures.iter().filter(|s| matches!(s.status, SignatureStatus::Valid { .. }));
    valid.filter_map(|s| s.signer.clone()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The signers without a valid signature.
#[must_use]
pub fn absent<'p>(seen: &[CheckedSignature], policy: &'p Policy) -> Vec<&'p str> {
    let signed = |name: &str| {
        seen.iter().any(|s| matches!(s.status, SignatureStatus::Valid { .. }) && s.signer.as_deref() == Some(name))
    };
    policy.signers.iter().map(|(name, _)| name.as_str()).filter(|name| !signed(name)).collect()
}

/// Decides from the results of [`check_signatures`]. With enough valid signatures, other files do not matter. A policy that accepts
/// unsigned bundles still refuses one with a wrong signature, because it was changed after signing.
#[must_use]
pub fn decide(seen: &[CheckedSignature], policy: &Policy) -> Verdict {
    let wrong = seen.iter().any(|s| matches!(s.status, SignatureStatus::Wrong { .. }));
    if count(seen) >= policy.threshold {
        Verdict::Trusted
    } else if policy.accept_unsigned && !wrong {
        Verdict::AcceptedUnsigned
    } else {
        Verdict::Refused
    }
}

fn check_signature(data: &[u8], file: &str, bytes: &[u8], policy: &Policy, today: NaiveDate) -> CheckedSignature {
    let mut seen = CheckedSignature {
        file: file.to_owned(),
        key_id: None,
        signer: None,
        comment: None,
        status: SignatureStatus::Wrong { reason: "it is not a signature in minisign's format".into() },
    };
    let Some((id, signature)) = parse_minisig(bytes) else { return seen };
    seen.key_id = Some(id.clone());
    // Anyone can create a key with any id, so two signers may have the same id.
    let mut owners = policy.signers.iter().filter(|(_, key)| key.id() == id).peekable();
    let Some((first, _)) = owners.peek() else {
        seen.status = SignatureStatus::UnknownKey;
        return seen;
    };
    seen.signer = Some(first.clone());
    if !signature.is_prehashed() {
        seen.status = SignatureStatus::Wrong { reason: "it has the legacy form without a prehash: sign again".into() };
        return seen;
    }
    let Some((name, _)) = owners.find(|(_, key)| holds(data, &signature, key)) else {
        seen.status =
            SignatureStatus::Wrong { reason: "bundle.json or the signature was changed after signing".into() };
        return seen;
    };
    seen.signer = Some(name.clone());
    let comment = signature.trusted_comment().unwrap_or_default();
    seen.status = match expiry(&comment) {
        Err(reason) => SignatureStatus::Wrong { reason },
        Ok(Some(until)) if today > until => SignatureStatus::Expired { until },
        Ok(until) => SignatureStatus::Valid { until },
    };
    seen.comment = Some(comment);
    seen
}

fn holds(data: &[u8], signature: &SignatureBox, key: &PublicKey) -> bool {
    verify_minisig(key, signature, data).is_ok()
}

/// Verifies a prehashed signature of all bytes of `data`. They are streamed, so they may be larger than the memory.
pub(crate) fn verify_minisig(
    key: &PublicKey,
    signature: &SignatureBox,
    data: impl Read,
) -> std::result::Result<(), PError> {
    minisign::verify(&Key::from_bytes(key.as_bytes())?, signature, ReadOnce(data), true, false, false)
}

/// The minisign crate requires `Seek` and does not use it.
struct ReadOnce<R>(R);

impl<R: Read> Read for ReadOnce<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl<R> Seek for ReadOnce<R> {
    fn seek(&mut self, _: SeekFrom) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Parses a signature file. Returns the key id and the signature. The lengths are those of Ed25519, because the
/// minisign crate also reads another algorithm.
pub(crate) fn parse_minisig(bytes: &[u8]) -> Option<(String, SignatureBox)> {
    let text = std::str::from_utf8(bytes).ok()?;
    let lines: Vec<&str> = text.lines().collect();
    let [untrusted, signature, trusted, global] = lines.as_slice() else { return None };
    let signature = STANDARD.decode(signature).ok().filter(|s| s.len() == 74)?;
    STANDARD.decode(global).ok().filter(|g| g.len() == 64)?;
    if !untrusted.starts_with("untrusted comment: ") || !trusted.starts_with("trusted comment: ") {
        return None;
    }
    Some((key_id(&signature), SignatureBox::from_string(text).ok()?))
}

/// The earliest `expires:YYYY-MM-DD` in a trusted comment.
fn expiry(comment: &str) -> std::result::Result<Option<NaiveDate>, String> {
    let mut earliest: Option<NaiveDate> = None;
    for text in comment.split_whitespace().filter_map(|word| word.strip_prefix(EXPIRES)) {
        let date = date(text).map_err(|_| "its expiry date cannot be read".to_owned())?;
        earliest = Some(earliest.map_or(date, |e| e.min(date)));
    }
    Ok(earliest)
}

/// The trusted comment of a signature. It contains nothing about the cluster or the time of signing.
pub(in crate::bundle) fn comment(kubernetes: &str, digest: &crate::core::Digest, expires: Option<NaiveDate>) -> String {
    // The version must not add words or lines to the comment, whatever bundle.json contains.
    let kubernetes: String = kubernetes.chars().filter(char::is_ascii_graphic).collect();
    let expires = expires.map_or(String::new(), |date| format!(" {EXPIRES}{date}"));
    format!("provision bundle kubernetes:{kubernetes} {digest}{expires}")
}

/// Parses a date. `YYYY-MM-DD` is the only accepted format.
///
/// # Errors
/// [`crate::core::error::Kind::Usage`] for any other text.
pub fn date(text: &str) -> Result<NaiveDate> {
    let plain = text.len() == 10 && text.bytes().all(|b| b.is_ascii_digit() || b == b'-');
    let date = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok().filter(|_| plain);
    date.ok_or_else(|| {
        Error::new(crate::core::error::Kind::Usage, "this is not a date")
            .hint("write it like 2027-01-31: year, month, day")
    })
}

#[cfg(test)]
#[path = "trust_tests.rs"]
mod tests;
