//! OpenSSH's certificates of hosts and users (PROTOCOL.certkeys of OpenSSH).

use std::path::{Path, PathBuf};

use chrono::DateTime;
use russh::keys::{Algorithm, Certificate, HashAlg, PublicKey};

use crate::core::error::{Error, Result};
use crate::core::text;
use crate::inventory::expand_home;

/// The end of the name of the certificate that ssh looks for next to a key.
pub(super) const SUFFIX: &str = "-cert.pub";

/// Returns why a certificate does not identify the host `name` at the time `now`, in seconds since the epoch.
pub(super) fn host_problem(cert: &Certificate, name: &str, authorities: &[PublicKey], now: u64) -> Option<String> {
    let authority = cert.signature_key().fingerprint(HashAlg::Sha256);
    let principals = cert.valid_principals();
    if !authorities.iter().any(|key| key.key_data() == cert.signature_key()) {
        Some(format!("its authority {authority} is no @cert-authority for the host"))
    } else if !cert.cert_type().is_host() {
        Some("it is the certificate of a user".into())
    } else if cert.signature().algorithm() == (Algorithm::Rsa { hash: None }) {
        Some("it is signed with SHA-1 (ssh-rsa)".into())
    } else if let Some(problem) = time_problem(cert, now) {
        Some(problem)
    } else if cert.validate_at(now, [&authority]).is_err() {
        Some("its signature is wrong".into())
    } else if !principals.is_empty() && !principals.contains(&name.to_ascii_lowercase()) {
        Some(format!("it is for {:.300}, not for {name}", principals.join(", ")))
    } else {
        (!cert.critical_options().is_empty()).then(|| "it has critical options".into())
    }
}

fn time_problem(cert: &Certificate, now: u64) -> Option<String> {
    let time = |seconds: u64| {
        let time = i64::try_from(seconds).ok().and_then(|seconds| DateTime::from_timestamp(seconds, 0));
        time.map_or_else(|| seconds.to_string(), |time| time.to_string())
    };
    if now < cert.valid_after() {
        return Some(format!("it is not valid before {}", time(cert.valid_after())));
    }
    (now >= cert.valid_before()).then(|| format!("it expired at {}", time(cert.valid_before())))
}

/// The current time in seconds since the epoch.
pub(super) fn now() -> u64 {
    chrono::Utc::now().timestamp().try_into().unwrap_or(0)
}

/// The hint for a certificate of a user that a server refused.
pub(super) fn refused(cert: &Certificate) -> String {
    let id = cert.key_id();
    match time_problem(cert, now()) {
        Some(problem) => format!("renew the certificate {id:?}: {problem}"),
        None => format!(
            "the certificate {id:?} is for [{}] and has the authority {}: check TrustedUserCAKeys and the principals of \
             the user on the host",
            cert.valid_principals().join(", "),
            cert.signature_key().fingerprint(HashAlg::Sha256)
        ),
    }
}

/// The path of the certificate next to a private or a public key.
pub(super) fn next_to(key: &Path) -> PathBuf {
    let mut path = if key.extension().is_some_and(|e| e == "pub") { key.with_extension("") } else { key.into() };
    path.as_mut_os_string().push(SUFFIX);
    path
}

/// Reads the certificate of a user. It is read for each login, because it may be renewed while provision runs.
///
/// Errors: the file cannot be read, or is no certificate.
pub(super) fn read(path: &Path) -> Result<Certificate> {
    let failed = || Error::unreachable(format!("failed to read the certificate {}", path.display()));
    let text = text::read(expand_home(path)).map_err(|e| failed().source(e))?;
    Certificate::from_openssh(text.trim()).map_err(|e| failed().source(e))
}

#[cfg(test)]
mod tests {
    use russh::keys::PrivateKey;
    use russh::keys::ssh_key::certificate::{Builder, CertType};
    use russh::keys::ssh_key::private::Ed25519Keypair;

    use super::*;

    /// sshd presents neither of these certificates.
    #[test]
    fn forged_certificate_and_that_of_a_user_identify_no_host() -> Result<(), Box<dyn std::error::Error>> {
        let key = PrivateKey::from(Ed25519Keypair::from_seed(&[1; 32]));
        let issue = |kind| {
            let mut builder = Builder::new([0; 16], key.public_key().key_data().clone(), 10, 20)?;
            builder.cert_type(kind)?.valid_principal("worker-1")?;
            builder.sign(&key)
        };
        let problem = |cert: &Certificate, name| host_problem(cert, name, &[key.public_key().clone()], 15);
        let good = issue(CertType::Host)?;
        assert_eq!(problem(&good, "Worker-1"), None);
        assert_eq!(problem(&issue(CertType::User)?, "worker-1").as_deref(), Some("it is the certificate of a user"));
        let mut bytes = good.to_bytes()?;
        let at = bytes.windows(8).position(|w| w == b"worker-1").ok_or("no principal")?;
        bytes[at + 7] = b'2';
        assert_eq!(problem(&Certificate::from_bytes(&bytes)?, "worker-2").as_deref(), Some("its signature is wrong"));
        Ok(())
    }
}
