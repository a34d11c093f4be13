//! `[trust]`: whose signatures a bundle and a plan need before they are used.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::upstream::UpstreamSigner;
use crate::core::error::Error;

/// `[trust]`: the signatures that a bundle needs. Without this table, no bundle is used.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Trust {
    /// The signers that are trusted to sign bundles.
    pub signers: Vec<Signer>,
    /// How many of the signers must have signed a bundle: at most as many as there are signers. Default: 1.
    pub threshold: u32,
    /// Allows a bundle with fewer signatures than `threshold`. Each run prints a warning. A bundle with a wrong
    /// signature is still refused.
    pub allow_unsigned_bundle: Option<UnsignedBundle>,
    /// Allows the bundle with this serial number on a cluster that has used a newer one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_older_bundle: Option<u64>,
    /// The keys for the signatures that images and files of upstream must have.
    pub upstream: Vec<UpstreamSigner>,
    /// How many approvers must have signed a plan before `apply --plan` carries it out. 0: none.
    pub approvals: u32,
    /// The people who may approve plans.
    pub approvers: Vec<Signer>,
    /// The people who operate the cluster. When there are any, every journal must be signed with one of their keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub operators: Vec<Signer>,
    /// Requires a report of `provision bundle scan` in the bundle, and limits its findings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scan: Option<ScanPolicy>,
}

/// `[trust.scan]`: the known vulnerabilities for which a bundle is refused. A bundle is also refused when it has no report,
/// or when the report lacks one of its images or programs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScanPolicy {
    /// The lowest severity that is refused.
    pub refuse: VulnerabilitySeverity,
    /// The severity of a vulnerability that the database has not rated.
    #[serde(default = "high")]
    pub unrated: VulnerabilitySeverity,
    /// Refuses only vulnerabilities for which a fixed version exists.
    #[serde(default)]
    pub only_fixed: bool,
    /// The most days between the build of the scan's database and the use of the bundle. Default: no limit.
    #[serde(default)]
    pub max_database_age_days: Option<u32>,
    /// The vulnerabilities that the site accepts.
    #[serde(default)]
    pub waivers: Vec<ScanWaiver>,
}

fn high() -> VulnerabilitySeverity {
    VulnerabilitySeverity::High
}

/// `[[trust.scan.waivers]]`: an accepted vulnerability.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScanWaiver {
    /// Its id in the report, like "CVE-2024-21626".
    pub id: String,
    /// The image, with or without its tag, or the program for which it is accepted. Default: all.
    #[serde(default)]
    pub artifact: Option<String>,
    /// Why the site accepts it.
    pub reason: String,
    /// Who decided it.
    pub owner: String,
    /// The last day (UTC) on which the waiver is valid, like "2027-06-30".
    pub until: String,
}

/// The severity of a vulnerability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum VulnerabilitySeverity {
    Negligible,
    Low,
    Medium,
    High,
    Critical,
}

impl VulnerabilitySeverity {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Negligible => "negligible",
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
            Self::Critical => "critical",
        }
    }
}

impl Trust {
    /// The name of the operator with this key.
    #[must_use]
    pub fn operator(&self, key: &PublicKey) -> Option<&str> {
        self.operators.iter().find(|o| o.key.parse().is_ok_and(|own: PublicKey| own == *key)).map(|o| o.name.as_str())
    }

    /// How this table accepts bundles that `recorded` refuses; empty when it accepts none of them.
    #[must_use]
    pub fn beyond(&self, recorded: &Self) -> Vec<String> {
        let key = |signer: &Signer| signer.key.parse::<PublicKey>().ok();
        let known: Vec<PublicKey> = recorded.signers.iter().filter_map(key).collect();
        let new = self.signers.iter().filter(|signer| key(signer).is_none_or(|own| !known.contains(&own)));

        let mut all: Vec<String> =
            new.map(|s| format!("it adds the signer {} with the key {}", s.name, s.key)).collect();
        if self.threshold < recorded.threshold {
            all.push(format!("it lowers the threshold from {} to {}", recorded.threshold, self.threshold));
        }
        if self.allow_unsigned_bundle.is_some() {
            all.push("it allows unsigned bundles".into());
        } else if self.signers.is_empty() {
            all.push("it has no signers".into());
        }
        all
    }
}

impl Default for Trust {
    fn default() -> Self {
        Self {
            signers: Vec::new(),
            threshold: 1,
            allow_unsigned_bundle: None,
            allow_older_bundle: None,
            upstream: Vec::new(),
            approvals: 0,
            approvers: Vec::new(),
            operators: Vec::new(),
            scan: None,
        }
    }
}

/// `[[trust.signers]]`, `[[trust.approvers]]`, `[[trust.operators]]`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Signer {
    /// The signer's name in messages.
    pub name: String,
    /// The public key as minisign writes it, like "RWQ...": the second line of the `.pub` file.
    pub key: String,
}

/// The exact text that allows unsigned bundles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UnsignedBundle {
    /// The only accepted value.
    #[serde(rename = "I accept unsigned bundles")]
    Accepted,
}

/// A minisign public key. Two keys are equal when their Ed25519 keys are equal: the id is only a label.
#[derive(Clone, Copy)]
pub struct PublicKey([u8; 42]);

impl PublicKey {
    /// The id as minisign prints it: 16 upper-case hexadecimal digits. Anybody can create a key with a given id.
    #[must_use]
    pub fn id(&self) -> String {
        key_id(&self.0)
    }

    /// The 42 bytes of minisign's format: the algorithm, the id, and the Ed25519 key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 42] {
        &self.0
    }

    fn key(&self) -> &[u8] {
        &self.0[10..]
    }
}

/// The id in the bytes 2 to 9 of a key or signature, as minisign prints it.
pub(crate) fn key_id(bytes: &[u8]) -> String {
    bytes.iter().skip(2).take(8).rev().map(|b| format!("{b:02X}")).collect()
}

impl FromStr for PublicKey {
    type Err = Error;
    /// Accepts the base64 text of a public key: 56 characters, with nothing before or after them.
    fn from_str(text: &str) -> Result<Self, Error> {
        let bytes = STANDARD.decode(text).ok().and_then(|b| <[u8; 42]>::try_from(b).ok());
        bytes.filter(|b| b.starts_with(b"Ed")).map(Self).ok_or_else(|| {
            // The message does not repeat the text, which may be a secret key.
            Error::invalid("this is not a public key of minisign")
                .hint("it is the second line of the .pub file: 56 characters that begin with RW")
        })
    }
}

impl PartialEq for PublicKey {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}
impl Eq for PublicKey {}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&STANDARD.encode(self.0))
    }
}
impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minisign_public_key_is_parsed_and_other_text_is_refused() {
        let text = "RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3";
        let key: PublicKey = text.parse().unwrap_or_else(|e| panic!("{e}"));
        assert_eq!((key.id().as_str(), key.to_string().as_str()), ("E7620F1842B4E81F", text));
        let secret = STANDARD.encode([b"EdScB2".as_slice(), &[7; 152]].concat());
        for bad in ["", "RWQ", &text[1..], &format!("{text}\n"), &text.replacen("RW", "RX", 1), &secret] {
            let error = bad.parse::<PublicKey>().expect_err(bad);
            assert!(bad.is_empty() || !error.report().contains(bad), "{error}");
        }
    }

    /// The id is only a label: the same key with another id must not count as a second signer.
    #[test]
    fn public_keys_that_differ_only_in_their_id_are_equal() {
        let mut bytes = [7; 42];
        bytes[..2].copy_from_slice(b"Ed");
        let other_id = {
            let mut b = bytes;
            b[3] = 1;
            b
        };
        let other_key = {
            let mut b = bytes;
            b[41] = 1;
            b
        };
        assert_eq!(PublicKey(bytes), PublicKey(other_id));
        assert_ne!(PublicKey(bytes), PublicKey(other_key));
    }
}
