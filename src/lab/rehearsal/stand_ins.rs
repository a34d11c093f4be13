//! The files of a lab that replace those of its site. A key that exists is kept, because the cluster uses it.

use std::path::Path;

use age::secrecy::ExposeSecret as _;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use ring::rand::{SecureRandom as _, SystemRandom};
use secrecy::zeroize::Zeroizing;

use crate::core::error::{Context as _, Error, Result};
use crate::core::{text, write_private};
use crate::inventory::CatalogEntry;
use crate::ops::encryption_configuration;

/// The directory with the copies of the site's own components.
pub(super) const CATALOG: &str = "catalog";

/// The directory of a lab. The methods return paths that are relative to it.
pub(super) struct StandIns<'a>(pub(super) &'a Path);

impl StandIns<'_> {
    /// A file with a key for Secrets in etcd.
    pub(super) fn encryption(&self) -> Result<&'static str> {
        let name = "encryption.yaml";
        if !self.has(name) {
            self.write(name, encryption_configuration()?.expose())?;
        }
        Ok(name)
    }

    /// The public key of `backup.key`, which reads the backups of the lab.
    pub(super) fn backup_recipient(&self) -> Result<String> {
        let name = "backup.key";
        if !self.has(name) {
            self.write(name, crate::backup::new_identity().to_string().expose_secret())?;
        }

        let path = self.0.join(name);
        let reading = || format!("failed to read {}", path.display());
        let key = Zeroizing::new(text::read(&path).context(reading)?);
        let identity: age::x25519::Identity = key.trim().parse().map_err(|_| Error::invalid(reading()))?;
        Ok(identity.to_public().to_string())
    }

    /// The file for one key of a component's Secret: a certificate, the key of that certificate, or a password.
    pub(super) fn secret(&self, component: &CatalogEntry, key: &str) -> Result<String> {
        let [certificate, private_key, password] =
            ["crt", "key", "password"].map(|end| format!("secrets/{}.{end}", component.name));
        if !matches!(key, "tls.crt" | "ca.crt" | "tls.key") {
            if !self.has(&password) {
                self.write(&password, &new_password()?)?;
            }
            return Ok(password);
        }

        if !self.has(&certificate) {
            let creating = || format!("failed to create a certificate for {}", component.name);
            let pair = KeyPair::generate().context(creating)?;
            let signed = certificate_of(component).and_then(|params| params.self_signed(&pair)).context(creating)?;
            self.write(&private_key, &Zeroizing::new(pair.serialize_pem()))?;
            self.write(&certificate, &signed.pem())?;
        }
        Ok(if key == "tls.key" { private_key } else { certificate })
    }

    /// Removes the components of an earlier inventory, which would replace built-in ones.
    pub(super) fn empty_catalog(&self) -> Result<()> {
        let dir = self.0.join(CATALOG);
        if dir.exists() {
            std::fs::remove_dir_all(&dir).context(|| format!("failed to remove {}", dir.display()))?;
        }
        std::fs::create_dir_all(&dir).context(|| format!("failed to create {}", dir.display()))
    }

    pub(super) fn write(&self, name: &str, content: &str) -> Result<()> {
        let path = self.0.join(name);
        let dir = path.parent().unwrap_or(self.0);
        std::fs::create_dir_all(dir).context(|| format!("failed to create {}", dir.display()))?;
        write_private(&path, content.as_bytes())
    }

    fn has(&self, name: &str) -> bool {
        self.0.join(name).exists()
    }
}

/// One certificate is the CA of an issuer, and that of a server with its Service and its headless Service.
fn certificate_of(component: &CatalogEntry) -> std::result::Result<CertificateParams, rcgen::Error> {
    let CatalogEntry { name, namespace, .. } = component;
    let names = [
        format!("{name}.{namespace}.svc"),
        format!("*.{name}-internal"),
        format!("*.{name}-internal.{namespace}.svc"),
        "127.0.0.1".to_owned(),
    ];
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, format!("{name} of a lab"));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Ok(params)
}

fn new_password() -> Result<Zeroizing<String>> {
    let mut bytes = Zeroizing::new([0; 24]);
    SystemRandom::new().fill(bytes.as_mut_slice()).map_err(|_| Error::failed("failed to create a password"))?;
    Ok(Zeroizing::new(URL_SAFE_NO_PAD.encode(bytes.as_slice())))
}
