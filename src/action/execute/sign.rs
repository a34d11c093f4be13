//! Signs certificates for existing keys of nodes. This runs on a control plane, so the CA's key stays there.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::ca::Ca;
use crate::cluster::kubeadm::Request;
use crate::core::error::{Context as _, Error, Result};

/// The certificates that a control plane has to sign.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SignOrder {
    /// The file of the CA's certificate.
    pub cert: PathBuf,
    /// The file of the CA's key.
    pub key: PathBuf,
    /// The certificates to sign.
    pub leaves: Vec<Leaf>,
}

/// A certificate to sign.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Leaf {
    /// What the certificate has to contain.
    pub request: Request,
    /// The old certificate in DER. Only its public key is copied to the new one.
    pub old: Vec<u8>,
    /// Its lifetime, by default that of kubeadm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u32>,
}

/// The result of a [`SignOrder`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Signatures {
    /// The certificates in PEM, in the order of [`SignOrder::leaves`].
    pub certificates: Vec<String>,
}

/// Signs the certificates of `order` with the CA on this machine.
///
/// # Errors
/// A file cannot be read or is not valid.
pub fn sign(order: &SignOrder) -> Result<Signatures> {
    let read = |path: &PathBuf| {
        let read = crate::core::text::read(path);
        read.map_err(|e| Error::failed(format!("failed to read {}", path.display())).source(e))
    };
    sign_with(&read(&order.cert)?, read(&order.key)?, &order.leaves).context(|| "failed to sign".into())
}

/// Like [`sign`], with the CA's certificate and key in PEM.
///
/// # Errors
/// The CA is not valid, or an old certificate cannot be read or has another subject.
pub fn sign_with(cert: &str, key: String, leaves: &[Leaf]) -> Result<Signatures> {
    let ca = Ca::of_pem(cert.to_owned(), key.into());
    let certificates =
        leaves.iter().map(|leaf| ca.reissue(&leaf.request, &leaf.old, leaf.days)).collect::<Result<_>>()?;
    Ok(Signatures { certificates })
}
