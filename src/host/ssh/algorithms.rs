//! The algorithms that provision offers to an SSH server.

use std::borrow::Cow;

use russh::{AlgorithmKind, Preferred, cipher, kex};

use super::trust::Trust;
use crate::core::error::Error;

/// Returns the defaults of russh and what a server in FIPS mode may require. The NIST curves come before the
/// Diffie-Hellman groups, which are much slower.
pub(super) fn preferred(trust: &Trust) -> Preferred {
    let mut all = Preferred::default();
    let groups = all.kex.iter().position(|name| name.as_ref().starts_with("diffie-hellman")).unwrap_or(0);
    let curves = [kex::ECDH_SHA2_NISTP256, kex::ECDH_SHA2_NISTP384, kex::ECDH_SHA2_NISTP521];
    all.kex.to_mut().splice(groups..groups, curves);

    let smallest = all.kex.iter().position(|name| *name == kex::DH_G14_SHA256).unwrap_or(groups);
    let larger = [kex::DH_G18_SHA512, kex::DH_G17_SHA512, kex::DH_G16_SHA512, kex::DH_G15_SHA512];
    all.kex.to_mut().splice(smallest..smallest, larger);

    all.cipher.to_mut().push(cipher::AES_128_GCM);
    if trust.accepts_certificates() {
        all.host_key_certificates = Cow::Owned(trust.algorithms());
    }
    all.key = Cow::Owned(trust.algorithms());
    all
}

/// The error for a server that offers only `theirs`.
pub(super) fn none_in_common(shown: &str, kind: &AlgorithmKind, ours: &[String], theirs: &[String]) -> Error {
    let (what, setting) = match kind {
        AlgorithmKind::Kex => ("key exchange", "KexAlgorithms"),
        AlgorithmKind::Key => ("host key algorithm", "HostKeyAlgorithms"),
        AlgorithmKind::Cipher => ("cipher", "Ciphers"),
        AlgorithmKind::Mac => ("MAC", "MACs"),
        AlgorithmKind::Compression => ("compression", "Compression"),
    };
    let (ours, theirs) = (ours.join(","), theirs.join(","));
    Error::unreachable(format!("failed to connect to {shown}: no common {what}; the server offers {theirs:.1000}"))
        .hint(format!("add one of these to {setting} in the host's sshd_config or crypto policy: {ours}"))
}
