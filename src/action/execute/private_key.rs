//! Creates private keys, and reads them as kubeadm and openssl write them.

use rcgen::KeyPair;
use rsa::pkcs8::der::{Encode as _, asn1::AnyRef, asn1::OctetStringRef};
use rsa::pkcs8::{AlgorithmIdentifierRef, EncodePrivateKey as _, ObjectIdentifier, PrivateKeyInfoRef};
use secrecy::zeroize::Zeroizing;
use x509_parser::pem::Pem;

use crate::core::error::{Context as _, Error, Result};
use crate::inventory::KeyAlgorithm;

/// `id-ecPublicKey`, and the curves P-256 and P-384, of RFC 5480.
const EC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
static CURVES: [ObjectIdentifier; 2] =
    [ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7"), ObjectIdentifier::new_unwrap("1.3.132.0.34")];

/// A new key, by default ECDSA on P-256.
pub(crate) fn generate_key(algorithm: Option<KeyAlgorithm>) -> Result<KeyPair> {
    let creating = || "failed to create a key".into();
    if let Some(bits) = algorithm.and_then(KeyAlgorithm::rsa_bits) {
        let key = rsa::PrivateKey::new(&mut getrandom::SysRng, bits).context(creating)?;
        return KeyPair::try_from(key.to_pkcs8_der().context(creating)?.as_bytes()).context(creating);
    }

    let is_p384 = algorithm == Some(KeyAlgorithm::EcdsaP384);
    KeyPair::generate_for(if is_p384 { &rcgen::PKCS_ECDSA_P384_SHA384 } else { &rcgen::PKCS_ECDSA_P256_SHA256 })
        .context(creating)
}

/// The first key of a text in PEM. kubeadm writes RSA keys in PKCS #1 and ECDSA keys in SEC 1, and rcgen reads only PKCS #8.
///
/// Errors: there is none. They do not quote the text.
pub(crate) fn key_pair(text: &str) -> Result<KeyPair> {
    let read = |block: Pem| {
        let key = Zeroizing::new(block.contents);
        let wrapped = |algorithm| {
            let info = PrivateKeyInfoRef::new(algorithm, OctetStringRef::new(&key).ok()?);
            let der = Zeroizing::new(info.to_der().ok()?);
            KeyPair::try_from(der.as_slice()).ok()
        };
        match block.label.as_str() {
            "RSA PRIVATE KEY" => wrapped(rsa::pkcs1::ALGORITHM_ID),
            "EC PRIVATE KEY" => CURVES
                .iter()
                .find_map(|curve| wrapped(AlgorithmIdentifierRef { oid: EC, parameters: Some(AnyRef::from(curve)) })),
            "PRIVATE KEY" => KeyPair::try_from(key.as_slice()).ok(),
            _ => None,
        }
    };
    Pem::iter_from_buffer(text.as_bytes()).map_while(std::result::Result::ok).find_map(read).ok_or_else(|| {
        Error::failed("the key is not an unencrypted RSA key of 2048 to 4096 bits or an ECDSA key on P-256 or P-384")
    })
}
