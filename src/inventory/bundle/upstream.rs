//! `[[trust.upstream]]`: the upstream signatures that images and files must have.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `[[trust.upstream]]`: every image or file that matches must be signed with the key of this entry. The first entry
/// that matches is used. Each entry has exactly one of `cosign_key`, `gpg_key`, `minisign_key` and `keyless`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpstreamSigner {
    /// With `cosign_key`, the full names of images with their tags, like "registry.example/team/*"; with the other
    /// keys, the names of binaries and archives, like "runc". `*` matches any characters.
    #[serde(rename = "match")]
    pub pattern: String,
    /// The file, relative to the inventory, with the cosign public keys (PEM; ECDSA P-256 or Ed25519) for the
    /// signatures of images.
    #[serde(default)]
    pub cosign_key: Option<PathBuf>,
    /// The file, relative to the inventory, with the minisign public key for the signatures `URL.minisig` of files.
    #[serde(default)]
    pub minisign_key: Option<PathBuf>,
    /// The file, relative to the inventory, with the OpenPGP public keys for the signatures `URL.asc` or `URL.sig` of
    /// files.
    #[serde(default)]
    pub gpg_key: Option<PathBuf>,
    /// The signer of keyless Sigstore signatures, for images and files. They are verified by cosign 3, which must be in PATH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keyless: Option<KeylessSigner>,
}

/// The owner of the short-lived certificates of keyless signatures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeylessSigner {
    /// The mail address or the URI in the certificate.
    pub identity: String,
    /// The OIDC provider that confirmed the identity, like "https://accounts.google.com".
    pub issuer: String,
    /// The trusted_root.json of Sigstore, relative to the inventory.
    pub trusted_root: PathBuf,
    /// The transparency log with the entries of signatures that are published without one. By default the public Rekor.
    #[serde(default)]
    pub rekor: Option<String>,
}

/// The format of an upstream signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SignatureScheme {
    /// A cosign signature with a key, stored in the registry of the image.
    Cosign,
    /// A detached minisign signature.
    Minisign,
    /// A detached OpenPGP signature.
    Openpgp,
    /// A keyless signature with its certificate and its entry in a transparency log.
    Sigstore,
}

impl SignatureScheme {
    /// The name in the lock and in `bundle.json`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cosign => "cosign",
            Self::Minisign => "minisign",
            Self::Openpgp => "openpgp",
            Self::Sigstore => "sigstore",
        }
    }
}

impl UpstreamSigner {
    /// The key files of this entry, each with its scheme and the name of its setting.
    #[must_use]
    pub fn keys(&self) -> Vec<(SignatureScheme, &'static str, &Path)> {
        [
            (SignatureScheme::Cosign, "cosign_key", &self.cosign_key),
            (SignatureScheme::Minisign, "minisign_key", &self.minisign_key),
            (SignatureScheme::Openpgp, "gpg_key", &self.gpg_key),
        ]
        .into_iter()
        .filter_map(|(scheme, setting, path)| Some((scheme, setting, path.as_deref()?)))
        .chain(self.keyless.iter().map(|signer| (SignatureScheme::Sigstore, "keyless", &*signer.trusted_root)))
        .collect()
    }

    /// Whether the pattern of this entry matches `name`.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        matches(self.pattern.as_bytes(), name.as_bytes())
    }
}

/// Whether the pattern matches the whole name, where `*` matches any characters. The time is at most proportional to
/// the product of the two lengths.
fn matches(pattern: &[u8], name: &[u8]) -> bool {
    let (mut p, mut n) = (0, 0);
    // The position of the last star, and the end of the part of the name that this star matches so far.
    let mut star: Option<(usize, usize)> = None;
    while n < name.len() {
        if pattern.get(p) == Some(&b'*') {
            star = Some((p, n));
            p += 1;
        } else if pattern.get(p) == name.get(n) {
            (p, n) = (p + 1, n + 1);
        } else if let Some((at, covered)) = star {
            star = Some((at, covered + 1));
            (p, n) = (at + 1, covered + 1);
        } else {
            return false;
        }
    }
    pattern.iter().skip(p).all(|b| *b == b'*')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::matches;

    #[test]
    fn asterisk_in_an_upstream_pattern_matches_any_characters() {
        for (pattern, name, fits) in [
            ("runc", "runc", true),
            ("runc", "runc2", false),
            ("*", "", true),
            ("registry.example/*", "registry.example/a/b:1", true),
            ("registry.example/*", "registry.example.evil/a:1", false),
            ("*/pause:*", "registry.k8s.io/pause:3.10", true),
            ("*/pause:*", "registry.k8s.io/pause-x:3.10", false),
            ("a*b*c", "abbbc", true),
            ("a*b*c", "abbb", false),
            ("", "", true),
            ("", "a", false),
        ] {
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes()), fits, "{pattern} {name}");
        }
    }

    proptest! {
        #[test]
        fn name_matches_its_pattern_with_any_part_replaced_by_an_asterisk(
            name in "[ab/]{0,20}", from in 0usize..20, len in 0usize..20,
        ) {
            let from = from.min(name.len());
            let to = (from + len).min(name.len());
            let pattern = format!("{}*{}", &name[..from], &name[to..]);
            prop_assert!(matches(pattern.as_bytes(), name.as_bytes()));
        }
    }
}
