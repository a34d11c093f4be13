//! The certificates of the built-in registry. Pure.

use super::certificates::identity::{Identity, identity_probe};
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::node_paths::REGISTRY_DIR;
use crate::host::{Answer, Probe};

/// The probe for the certificates of a host of the registry.
#[must_use]
pub fn registry_probe() -> Probe {
    identity_probe(REGISTRY_DIR, &["ca", "server"])
}

/// The digest of the host's CA if the host can sign with it: it has the key, and the certificate is valid long enough.
pub fn registry_ca(answer: &Answer) -> Result<Option<Digest>> {
    Ok(Identity::read(answer)?.ca())
}

/// Whether the host has the key of the CA, and a certificate of this CA for all these names. With `ca` = `None`, any
/// valid CA on the host counts.
#[must_use]
pub(crate) fn is_whole(answer: &Answer, names: &[String], ca: Option<&Digest>) -> bool {
    Identity::read(answer).is_ok_and(|found| found.can_sign() && found.trusts(ca) && found.has("server", names))
}
