//! Parses and verifies cosign signatures by a key. Pure.
//!
//! A signature is a layer of a separate image manifest. The blob of the layer is a JSON document ("simple signing")
//! with the digest of the signed manifest. The signature of that blob is in an annotation. In the newer format, the
//! blob contains both.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{ECDSA_P256_SHA256_ASN1, ED25519, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde_json::Value;
use x509_parser::pem::Pem;
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::proof::proof_of_annotation;
use super::sigstore::envelope;
use crate::core::Digest;
use crate::core::error::{Error, Result};

/// The media type of the signed JSON document.
const PAYLOAD: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
/// The media type of a blob that contains the signed document and the signature.
const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
/// The annotation with the signature.
const SIGNATURE: &str = "dev.cosignproject.cosign/signature";
/// The annotation of a keyless signature, with the short-lived certificate of its key.
const CERTIFICATE: &str = "dev.sigstore.cosign/certificate";
/// The type in the signed JSON document.
const TYPE: &str = "cosign container image signature";
/// The largest number of signatures of one image.
const MAX_SIGNATURES: usize = 100;

/// A public key for cosign signatures.
pub struct CosignKey {
    id: Digest,
    algorithm: &'static dyn VerificationAlgorithm,
    key: Vec<u8>,
}

impl std::fmt::Debug for CosignKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CosignKey({})", self.id)
    }
}

/// A signature of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CosignSignature {
    /// The blob with the signed document.
    pub payload: Digest,
    /// The size of the blob in bytes, from the manifest.
    pub size: u64,
    /// The format of the signature.
    pub form: CosignForm,
    /// For a keyless signature in annotations: the same as a Sigstore bundle.
    pub proof: Option<String>,
}

/// The format of a signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CosignForm {
    /// The signature is in an annotation and signs the blob.
    Annotation {
        /// The signature.
        signature: Vec<u8>,
        /// Whether it was created without a long-lived key. Then only a certificate and an online log identify the
        /// signer.
        keyless: bool,
    },
    /// The blob is a Sigstore bundle, which contains the signature.
    Bundle,
}

/// Parses the public keys of a PEM file; `shown` names the file in errors.
///
/// Errors (`Invalid`): invalid PEM, no public key, any other content, an unknown type of key.
pub fn cosign_keys(pem: &[u8], shown: &str) -> Result<Vec<CosignKey>> {
    // The error does not contain the text of the file, which may be a secret key.
    let bad = |what: String| {
        Error::invalid(format!("{shown} {what}")).hint(
            "use the cosign.pub of `cosign generate-key-pair`: -----BEGIN PUBLIC KEY-----, ECDSA P-256 or Ed25519",
        )
    };
    let mut keys = Vec::new();
    for block in Pem::iter_from_buffer(pem) {
        let block = block.map_err(|e| bad("is broken PEM".into()).source(e))?;
        if block.label != "PUBLIC KEY" {
            return Err(bad("contains something that is not a public key".into()));
        }
        keys.push(key(&block.contents).ok_or_else(|| bad("contains a public key of an unknown type".into()))?);
    }
    if keys.is_empty() { Err(bad("contains no public key".into())) } else { Ok(keys) }
}

fn key(der: &[u8]) -> Option<CosignKey> {
    let (rest, info) = SubjectPublicKeyInfo::from_der(der).ok()?;
    let curve = info.algorithm.parameters.as_ref().and_then(|p| Some(p.as_oid().ok()?.to_id_string()));
    let algorithm: &'static dyn VerificationAlgorithm =
        match (info.algorithm.algorithm.to_id_string().as_str(), curve.as_deref()) {
            ("1.2.840.10045.2.1", Some("1.2.840.10045.3.1.7")) => &ECDSA_P256_SHA256_ASN1,
            ("1.3.101.112", None) => &ED25519,
            _ => return None,
        };
    let key = info.subject_public_key.data.to_vec();
    rest.is_empty().then(|| CosignKey { id: Digest::of(der), algorithm, key })
}

/// The signatures in a cosign manifest. Layers that are larger than any signature are skipped: they are attestations,
/// like a bill of materials, which have the same media type.
///
/// Errors (`Invalid`): an invalid manifest, descriptor or annotation, or more than 100 signatures.
pub fn cosign_signatures(manifest: &[u8]) -> Result<Vec<CosignSignature>> {
    let broken = |what: &str| Error::invalid(format!("the manifest of the signatures {what}"));
    let json: Value = serde_json::from_slice(manifest).map_err(|e| broken("is broken").source(e))?;
    let layers = json.get("layers").and_then(Value::as_array).ok_or_else(|| broken("has no layers"))?;
    let mut all = Vec::new();
    for layer in layers {
        let annotation = |key: &str| layer.get("annotations").and_then(|a| a.get(key)).and_then(Value::as_str);
        let form = match layer.get("mediaType").and_then(Value::as_str) {
            Some(PAYLOAD) => {
                let signature = annotation(SIGNATURE).and_then(|text| STANDARD.decode(text.trim()).ok());
                CosignForm::Annotation {
                    signature: signature.ok_or_else(|| broken(&format!("lacks the annotation {SIGNATURE}")))?,
                    keyless: annotation(CERTIFICATE).is_some(),
                }
            }
            Some(BUNDLE) => CosignForm::Bundle,
            _ => continue,
        };
        let size = layer.get("size").and_then(Value::as_u64).ok_or_else(|| broken("lacks a size"))?;
        if size > MAX_SIGNATURE as u64 {
            continue;
        }
        let payload = layer.get("digest").and_then(Value::as_str).unwrap_or_default();
        let payload: Digest = payload.parse().map_err(|e: Error| broken("lacks a digest").source(e))?;
        let proof = annotation("dev.sigstore.cosign/bundle").and_then(proof_of_annotation);
        all.push(CosignSignature { payload, size, form, proof });
    }
    if all.len() > MAX_SIGNATURES {
        return Err(broken("lists too many signatures"));
    }
    Ok(all)
}

/// The digest of the manifest or index in a signed JSON document. The image name in it is not compared, because mirrors
/// use other names, and the digest identifies the image.
///
/// Errors (`Invalid`): the document is not one of cosign.
pub fn cosign_payload(payload: &[u8]) -> Result<Digest> {
    #[derive(Deserialize)]
    struct Payload {
        critical: Critical,
    }
    #[derive(Deserialize)]
    struct Critical {
        image: Image,
        #[serde(rename = "type")]
        kind: String,
    }
    #[derive(Deserialize)]
    struct Image {
        #[serde(rename = "docker-manifest-digest")]
        digest: String,
    }
    let bad = |e| Error::invalid("the signed content is not cosign's JSON").source(e);
    let read: Payload = serde_json::from_slice(payload).map_err(bad)?;
    if read.critical.kind != TYPE {
        return Err(Error::invalid("the signed content is not a signature of an image"));
    }
    read.critical.image.digest.parse()
}

/// The result of verifying the signatures of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CosignWorth {
    /// A signature by the key with this id is valid for the digest.
    Signed(Digest),
    /// A keyless signature of this identity is valid for the digest.
    Keyless(String),
    /// No signature is valid, with the reason.
    Not(String),
}

/// Finds a valid signature of `signed` by one of the keys. `found` contains the signatures with the bytes of their
/// blobs.
#[must_use]
pub fn cosign_worth(keys: &[CosignKey], found: &[(CosignSignature, Vec<u8>)], signed: &Digest) -> CosignWorth {
    let (mut other, mut keyless) = (None, 0);
    for (signature, blob) in found {
        match by(keys, signature, blob) {
            Ok(Match::Nobody { keyless: without }) => keyless += usize::from(without),
            Ok(Match::By(key, Ok(digests))) if digests.contains(signed) => return CosignWorth::Signed(key.id.clone()),
            Ok(Match::By(key, Ok(digests))) => {
                let digests: Vec<String> = digests.iter().map(ToString::to_string).collect();
                other = Some(format!("the signature by the key {} is for {}", key.id, digests.join(", ")));
            }
            Ok(Match::By(key, Err(error))) => other = Some(format!("the signature by the key {}: {error}", key.id)),
            Err(error) => other = other.or_else(|| Some(error.to_string())),
        }
    }
    CosignWorth::Not(other.unwrap_or_else(|| match (found.len(), keyless) {
        (0, _) => "there is no signature".to_owned(),
        (all, 0) => format!("none of the {all} signatures is by the key"),
        (all, some) => {
            format!(
                "none of the {all} signatures is by the key; {some} are keyless, and need `keyless` in place of the key"
            )
        }
    }))
}

/// The signer of a signature.
enum Match<'k> {
    /// This key, with the signed digests.
    By(&'k CosignKey, Result<Vec<Digest>>),
    Nobody {
        keyless: bool,
    },
}

/// Finds the key that created a signature, and the signed digests. The content of the blob is not used before the
/// signature is verified.
fn by<'k>(keys: &'k [CosignKey], signature: &CosignSignature, blob: &[u8]) -> Result<Match<'k>> {
    let of = |message: &[u8], signature: &[u8]| {
        keys.iter().find(|k| UnparsedPublicKey::new(k.algorithm, &k.key).verify(message, signature).is_ok())
    };
    Ok(match &signature.form {
        CosignForm::Annotation { signature, keyless } => match of(blob, signature) {
            Some(key) => Match::By(key, cosign_payload(blob).map(|digest| vec![digest])),
            None => Match::Nobody { keyless: *keyless },
        },
        CosignForm::Bundle => {
            let envelope = envelope(blob)?;
            match envelope.signatures.iter().find_map(|s| of(&envelope.message, s)) {
                Some(key) => Match::By(key, envelope.subjects()),
                None => Match::Nobody { keyless: envelope.keyless },
            }
        }
    })
}

/// The largest detached signature or signed cosign document that is read, in bytes.
pub(super) const MAX_SIGNATURE: usize = crate::core::limits::UPSTREAM_SIGNATURE.most as usize;

#[cfg(test)]
#[path = "cosign_tests.rs"]
mod tests;
