//! Reads private keys as kubeadm and openssl write them.

use rcgen::KeyPair;
use rsa::pkcs8::der::{Encode as _, asn1::AnyRef};
use rsa::pkcs8::{AlgorithmIdentifierRef, ObjectIdentifier, PrivateKeyInfo};
use secrecy::zeroize::Zeroizing;
use x509_parser::pem::Pem;

use crate::core::error::{Error, Result};

/// `id-ecPublicKey`, and the curves P-256 and P-384, of RFC 5480.
const EC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
static CURVES: [ObjectIdentifier; 2] =
    [ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7"), ObjectIdentifier::new_unwrap("1.3.132.0.34")];

/// The first key of a text in PEM. kubeadm writes RSA keys in PKCS #1 and ECDSA keys in SEC 1, and rcgen reads only PKCS #8.
///
/// Errors: there is none. They do not quote the text.
pub(crate) fn key_pair(text: &str) -> Result<KeyPair> {
    let read = |block: Pem| {
        let key = Zeroizing::new(block.contents);
        let wrapped = |algorithm| {
            let der = Zeroizing::new(PrivateKeyInfo::new(algorithm, &key).to_der().ok()?);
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
