//! Strict host key checking: the key of a host must be pinned in the inventory or listed in known_hosts, or have the
//! certificate of an authority in known_hosts. A key that known_hosts revokes is always refused.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};

use russh::client::{Handler, Session};
use russh::keys::PublicKeyOrCertificate;
use russh::keys::ssh_key::{Algorithm, Certificate, HashAlg, PublicKey};

use super::account::Blocked;
use super::certificate;
use super::known_hosts::{Known, contains, known};
use crate::core::error::{Error, Result};
use crate::core::{limits, text};

/// The known_hosts file of the machine, which ssh reads in addition to the user's (ssh_config(5),
/// GlobalKnownHostsFile).
pub(super) const GLOBAL_KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts";

/// The trusted keys of one host, and where they are recorded.
#[derive(Debug, Clone)]
pub(super) struct Trust {
    node: String,
    address: String,
    port: u16,
    /// The name that a certificate of the host must have.
    principal: String,
    known: Known,
    origin: Origin,
    /// The known_hosts files, as errors show them.
    files: String,
    /// The key with which the host was accepted, in the format of OpenSSH. Clones share it. A certificate sets none.
    pub(super) accepted: Arc<OnceLock<String>>,
    /// The key that was refused only because nothing is recorded for the host. Clones share it.
    pub(super) unknown: Arc<OnceLock<PublicKey>>,
    /// Why the server will refuse the account, if its banner says so. Clones share it.
    pub(super) blocked: Arc<OnceLock<Blocked>>,
}

#[derive(Debug, Clone)]
enum Origin {
    Inventory,
    KnownHosts(PathBuf),
}

impl Trust {
    /// Returns the pinned key if there is one, else the keys that the known_hosts files of the user and of the machine
    /// list for the alias, or else for the address. The first file is that of the user.
    pub(super) fn new(
        node: &str,
        address: &str,
        port: u16,
        alias: Option<&str>,
        pinned: Option<&str>,
        known_hosts: &[PathBuf],
    ) -> Result<Self> {
        let file = read_known(node, known_hosts, pinned.is_some())?;
        let mut recorded = known(&file, address, port);
        // ssh looks up an alias without the port.
        if let Some(of_alias) = alias.map(|alias| known(&file, alias, 22)) {
            recorded.revoked.extend(of_alias.revoked.iter().cloned());
            if !of_alias.keys.is_empty() || !of_alias.authorities.is_empty() {
                recorded = Known { revoked: recorded.revoked, ..of_alias };
            }
        }
        let (known, origin) = match pinned {
            Some(text) => {
                let key = PublicKey::from_openssh(text).map_err(|e| {
                    Error::invalid("the pinned host_key is not an OpenSSH public key")
                        .on(node)
                        .source(e)
                        .hint("write it as in a .pub file: `ssh-ed25519 AAAA...`")
                })?;
                (Known { keys: vec![key], authorities: Vec::new(), ..recorded }, Origin::Inventory)
            }
            None => (recorded, Origin::KnownHosts(known_hosts.first().cloned().unwrap_or_default())),
        };
        let files = known_hosts.iter().map(|file| file.display().to_string()).collect::<Vec<_>>().join(" or ");
        let principal = alias.unwrap_or(address).to_owned();
        Ok(Self {
            node: node.into(),
            address: address.into(),
            port,
            principal,
            known,
            origin,
            files,
            accepted: Arc::default(),
            unknown: Arc::default(),
            blocked: Arc::default(),
        })
    }

    pub(super) fn has_records(&self) -> bool {
        !self.known.keys.is_empty() || self.accepts_certificates()
    }

    pub(super) fn accepts_certificates(&self) -> bool {
        !self.known.authorities.is_empty()
    }

    /// Returns the trust in the recorded keys alone.
    pub(super) fn without_certificates(mut self) -> Self {
        self.known.authorities.clear();
        self
    }

    /// Checks the certificate of a host. As in ssh, a recorded key needs no valid certificate.
    fn check_certificate(&self, cert: &Certificate) -> Result<(), Refusal> {
        let (address, port, key) = (&self.address, self.port, PublicKey::from(cert.public_key().clone()));
        let authority = PublicKey::from(cert.signature_key().clone());
        if contains(&self.known.revoked, &key) {
            return Err(Refusal::Final(self.refusal(&key)));
        }
        let refused = |why: &str| {
            Error::unreachable(format!("the host certificate of {address}:{port} is not accepted: {why}"))
                .on(&self.node)
        };
        if contains(&self.known.revoked, &authority) {
            let error = refused(&format!("its authority is revoked in {}", self.files));
            return Err(Refusal::Final(error.hint("sign the host's key with another authority")));
        }
        let problem = certificate::host_problem(cert, &self.principal, &self.known.authorities, certificate::now());
        let Some(problem) = problem.filter(|_| !self.accepts(&key)) else { return Ok(()) };
        let error = refused(&problem).hint(format!(
            "issue a certificate for {}, or use a name of the certificate as ssh_address or HostKeyAlias",
            self.principal
        ));
        Err(if self.known.keys.is_empty() { Refusal::Final(error) } else { Refusal::OfCertificate })
    }

    /// Returns the host key algorithms to request. Those of the recorded keys come first, so that a host with several
    /// keys presents one that can be compared. With the others, an error can show the key of a host that has none of them.
    pub(super) fn algorithms(&self) -> Vec<Algorithm> {
        let mut all = russh::Preferred::DEFAULT.key.to_vec();
        // An RSA key has three signature algorithms. The oldest one (SHA-1) is omitted.
        all.retain(|algorithm| *algorithm != Algorithm::Rsa { hash: None });
        all.sort_by_key(|algorithm| !self.has_type(algorithm));
        all
    }

    /// Whether a key for this algorithm is recorded.
    fn has_type(&self, algorithm: &Algorithm) -> bool {
        let is_rsa = algorithm.clone().is_rsa();
        self.known.keys.iter().any(|key| key.algorithm() == *algorithm || (is_rsa && key.algorithm().is_rsa()))
    }

    fn accepts(&self, key: &PublicKey) -> bool {
        contains(&self.known.keys, key) && !contains(&self.known.revoked, key)
    }

    /// The error for a key that is not accepted.
    fn refusal(&self, key: &PublicKey) -> Error {
        let fingerprint = key.fingerprint(HashAlg::Sha256);
        let plain = PublicKey::from(key.key_data().clone());
        let line = plain.to_openssh().unwrap_or_default();
        let shown = format!("{} {fingerprint}", key.algorithm());
        if contains(&self.known.revoked, key) {
            let (address, port, files) = (&self.address, self.port, &self.files);
            return Error::unreachable(format!("the host key of {address}:{port} is revoked in {files}: {shown}"))
                .on(&self.node)
                .hint("this may be the wrong machine: give it a new host key, and record that one");
        }
        let error = if self.known.keys.is_empty() {
            let error =
                Error::unreachable(format!("the host key of {}:{} is not known: {shown}", self.address, self.port));
            if self.accepts_certificates() {
                error.hint("known_hosts has a certificate authority for the host, but its sshd has no HostCertificate")
            } else {
                _ = self.unknown.set(plain);
                error.hint(
                    "run `provision host-keys`: it shows all unknown keys, and records them after one confirmation",
                )
            }
        } else if !self.has_type(&key.algorithm()) {
            let recorded: Vec<String> = self.known.keys.iter().map(|key| key.algorithm().to_string()).collect();
            let (address, port, recorded) = (&self.address, self.port, recorded.join(", "));
            Error::unreachable(format!(
                "{address}:{port} offers no host key of the recorded type {recorded}: it shows {shown}, which is not known"
            ))
            .hint(
                "the host was switched to FIPS mode or reinstalled, or someone intercepts the connection: compare the key \
                 with `ssh-keygen -lf` of its file in /etc/ssh, on the console of the host",
            )
        } else {
            Error::unreachable(format!(
                "THE HOST KEY OF {}:{} HAS CHANGED: it shows {shown}, which is not the recorded one",
                self.address, self.port
            ))
            .hint("the host was reinstalled, or someone intercepts the connection: find out which before you continue")
        };
        let error = error.on(&self.node);
        match &self.origin {
            Origin::Inventory => {
                error.hint(format!("if the key is right, set in the inventory: host_key = \"{line}\""))
            }
            Origin::KnownHosts(path) => {
                let name =
                    if self.port == 22 { self.address.clone() } else { format!("[{}]:{}", self.address, self.port) };
                error.hint(format!(
                    "if the key is right, add to the host in the inventory: host_key = \"{line}\"  (or to {}: {name} {line})",
                    path.display()
                ))
            }
        }
    }
}

/// Reads all known_hosts files as one. A file that does not exist counts as empty. With a pinned
/// key only the revoked keys matter, and a file that cannot be read is ignored, as ssh does.
fn read_known(node: &str, files: &[PathBuf], is_pinned: bool) -> Result<Vec<u8>> {
    let mut all = Vec::new();
    for path in files {
        match limits::read(path, limits::KNOWN_HOSTS) {
            Ok(file) => {
                all.extend(text::as_utf8(file));
                all.push(b'\n');
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(e) if is_pinned && e.kind() != std::io::ErrorKind::FileTooLarge => {}
            Err(e) => {
                return Err(Error::unreachable(format!("failed to read the known host keys in {}", path.display()))
                    .on(node)
                    .source(e)
                    .hint(
                        "make the file readable, name another one with --known-hosts, or set host_key in the inventory",
                    ));
            }
        }
    }
    Ok(all)
}

/// Why a host is not accepted.
pub(super) enum Refusal {
    Final(Error),
    /// Its certificate is not valid, but it may have a recorded key of another type.
    OfCertificate,
}

/// The callback of russh. It keeps the refusal for the caller, because russh reports only that the key was refused.
pub(super) struct Verifier {
    pub(super) trust: Trust,
    pub(super) refused: Arc<Mutex<Option<Refusal>>>,
}

impl Handler for Verifier {
    type Error = russh::Error;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, Self::Error> {
        let checked = match shown {
            PublicKeyOrCertificate::PublicKey { key, .. } if self.trust.accepts(key) => {
                _ = key.to_openssh().map(|text| self.trust.accepted.set(text));
                Ok(())
            }
            PublicKeyOrCertificate::PublicKey { key, .. } => Err(Refusal::Final(self.trust.refusal(key))),
            PublicKeyOrCertificate::Certificate(cert) => self.trust.check_certificate(cert),
        };
        let Err(refusal) = checked else { return Ok(true) };
        if let Ok(mut slot) = self.refused.lock() {
            *slot = Some(refusal);
        }
        Ok(false)
    }

    /// sshd sends the messages of PAM as a banner before it refuses an account.
    async fn auth_banner(&mut self, banner: &str, _: &mut Session) -> Result<(), Self::Error> {
        _ = Blocked::of(banner).map(|blocked| self.trust.blocked.set(blocked));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::error::Context as _;

    const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJdD7y3aLq454yWBdwLWbieU1ebz9/cu7/QEXn9OIeZJ";

    /// Whether the key is accepted with these contents of the known_hosts files of the user and of the machine.
    fn accepts(pinned: Option<&str>, own: &str, global: &str) -> Result<bool> {
        let dir = tempfile::tempdir().context(|| "temp".into())?;
        let files = [dir.path().join("own"), dir.path().join("global")];
        for (path, text) in files.iter().zip([own, global]) {
            std::fs::write(path, text).context(|| "write".into())?;
        }
        let trust = Trust::new("w1", "10.0.0.1", 2222, None, pinned, &files)?;
        let key = PublicKey::from_openssh(KEY).context(|| "key".into())?;
        assert_eq!(trust.refusal(&key).to_string().contains("is revoked in"), (own.to_owned() + global).contains('@'));
        Ok(trust.accepts(&key))
    }

    #[test]
    fn revoked_host_key_is_refused_even_when_the_inventory_pins_the_key() -> Result<()> {
        let revoked = format!("@revoked * {KEY}");
        assert!(accepts(Some(KEY), "", "")?);
        assert!(!accepts(Some(KEY), &revoked, "")?);
        assert!(!accepts(Some(KEY), "", &revoked)?);
        Ok(())
    }

    #[test]
    fn global_known_hosts_file_is_read_in_addition_to_the_user_file() -> Result<()> {
        let known = format!("[10.0.0.1]:2222 {KEY}");
        assert!(!accepts(None, "", "")?);
        assert!(accepts(None, "", &known)?);
        assert!(accepts(None, &known, "")?);
        assert!(!accepts(None, &known, &format!("@revoked * {KEY}"))?);
        Ok(())
    }
}
