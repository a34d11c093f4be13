//! Verifies keyless signatures with the real cosign. It gets the trusted root and a whole proof, and needs no network.

use std::process::{Command, Stdio};

use super::cosign::{CosignForm, CosignSignature, CosignWorth, cosign_payload};
use super::sigstore::envelope;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::inventory::KeylessSigner;

/// A signer with the content of its trusted root.
pub(super) struct Keyless {
    pub signer: KeylessSigner,
    pub trusted_root: Vec<u8>,
}

impl Keyless {
    /// Checks that a Sigstore bundle proves a signature of this signer for the digest. Blocks.
    ///
    /// Errors: it does not (`Invalid`); cosign does not run (`Failed`).
    pub(super) fn verify(&self, proof: &[u8], signed: &Digest) -> Result<()> {
        let writing = || "failed to write the files for cosign".into();
        let dir = tempfile::tempdir().context(writing)?;
        let (root_file, proof_file) = (dir.path().join("trusted_root.json"), dir.path().join("proof.json"));
        std::fs::write(&root_file, &self.trusted_root)
            .and_then(|()| std::fs::write(&proof_file, proof))
            .context(writing)?;

        let mut cosign = Command::new("cosign");
        // Each option of cosign has a variable, also those that skip checks.
        cosign.env_clear().env("HOME", dir.path()).env("PATH", std::env::var_os("PATH").unwrap_or_default());
        cosign
            .args(["verify-blob", "--new-bundle-format", "--trusted-root"])
            .arg(root_file)
            .arg("--bundle")
            .arg(proof_file);
        cosign.arg(format!("--certificate-identity={}", self.signer.identity));
        cosign.arg(format!("--certificate-oidc-issuer={}", self.signer.issuer));
        let output = cosign.arg(signed.to_string()).stdin(Stdio::null()).output().map_err(|cause| {
            Error::failed("failed to start cosign, which verifies keyless signatures")
                .source(cause)
                .hint("install cosign 3 in PATH")
        })?;

        if output.status.success() {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        Err(Error::invalid(format!("cosign refuses it: {}", stderr.lines().last().unwrap_or_default())))
    }

    /// Finds a valid signature of the image `signed` among these, which come with their blobs. Blocks.
    pub(super) fn worth(&self, signatures: &[(CosignSignature, Vec<u8>)], signed: &Digest) -> Result<CosignWorth> {
        let mut why = "there is no signature".to_owned();
        for (signature, blob) in signatures {
            match self.verify_image(signature, blob, signed) {
                Ok(()) => return Ok(CosignWorth::Keyless(self.signer.identity.clone())),
                Err(error) if error.kind() == Kind::Invalid => why = error.to_string(),
                Err(error) => return Err(error),
            }
        }
        Ok(CosignWorth::Not(why))
    }

    fn verify_image(&self, signature: &CosignSignature, blob: &[u8], signed: &Digest) -> Result<()> {
        match (&signature.form, &signature.proof) {
            (CosignForm::Bundle, _) if envelope(blob)?.subjects()?.contains(signed) => self.verify(blob, signed),
            (_, Some(proof)) if cosign_payload(blob)? == *signed => self.verify(proof.as_bytes(), &Digest::of(blob)),
            _ => Err(Error::invalid(format!("the signature is not a keyless one for {signed}"))),
        }
    }
}
