//! Strict host key checking: the key of a host must be pinned in the inventory or listed in known_hosts. A key that
//! known_hosts revokes is always refused.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use russh::client::Handler;
use russh::keys::PublicKeyOrCertificate;
use russh::keys::ssh_key::{Algorithm, HashAlg, PublicKey};

use super::known_hosts::{Known, contains, known};
use crate::core::error::{Error, Result};

/// The known_hosts file of the machine, which ssh reads in addition to the user's (ssh_config(5),
/// GlobalKnownHostsFile).
pub(super) const GLOBAL_KNOWN_HOSTS: &str = "/etc/ssh/ssh_known_hosts";

/// The trusted keys of one host, and where they are recorded.
#[derive(Debug, Clone)]
pub(super) struct Trust {
    node: String,
    address: String,
    port: u16,
    known: Known,
    origin: Origin,
    /// The known_hosts files, as errors show them.
    files: String,
}

#[derive(Debug, Clone)]
enum Origin {
    Inventory,
    KnownHosts(PathBuf),
}

impl Trust {
    /// Returns the pinned key if there is one, else the keys that the known_hosts files of the user and of the machine
    /// list for the address.
    pub(super) fn new(
        node: &str,
        address: &str,
        port: u16,
        pinned: Option<&str>,
        known_hosts: [&Path; 2],
    ) -> Result<Self> {
        let [own, _] = known_hosts;
        let recorded = read_known(node, address, port, known_hosts, pinned.is_some())?;
        let (known, origin) = match pinned {
            Some(text) => {
                let key = PublicKey::from_openssh(text).map_err(|e| {
                    Error::invalid("the pinned host_key is not an OpenSSH public key")
                        .on(node)
                        .source(e)
                        .hint("write it as in a .pub file: `ssh-ed25519 AAAA...`")
                })?;
                (Known { keys: vec![key], ..recorded }, Origin::Inventory)
            }
            None => (recorded, Origin::KnownHosts(own.to_owned())),
        };
        let files = known_hosts.map(|file| file.display().to_string()).join(" or ");
        Ok(Self { node: node.into(), address: address.into(), port, known, origin, files })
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
            if self.known.has_authority {
                error
                    .hint("known_hosts has a certificate authority for the host: provision checks plain host keys only")
            } else {
                error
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

/// Reads what all known_hosts files together list for a host. A file that does not exist counts as empty. With a pinned
/// key only the revoked keys matter, and a file that cannot be read is ignored, as ssh does.
fn read_known(node: &str, address: &str, port: u16, files: [&Path; 2], is_pinned: bool) -> Result<Known> {
    let mut all = Vec::new();
    for path in files {
        match std::fs::read(path) {
            Ok(file) => {
                all.extend(file);
                all.push(b'\n');
            }
            Err(e) if is_pinned || e.kind() == std::io::ErrorKind::NotFound => {}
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
    Ok(known(&all, address, port))
}

/// The callback of russh. It keeps the refusal for the caller, because russh reports only that the key was refused.
pub(super) struct Verifier {
    pub(super) trust: Trust,
    pub(super) refused: Arc<Mutex<Option<Error>>>,
}

impl Handler for Verifier {
    type Error = russh::Error;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, Self::Error> {
        let PublicKeyOrCertificate::PublicKey { key, .. } = shown else {
            // provision requests plain keys only and cannot check a certificate.
            return Ok(false);
        };
        if self.trust.accepts(key) {
            return Ok(true);
        }
        if let Ok(mut slot) = self.refused.lock() {
            *slot = Some(self.trust.refusal(key));
        }
        Ok(false)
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
        let trust = Trust::new("w1", "10.0.0.1", 2222, pinned, files.each_ref().map(|f| f.as_path()))?;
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
