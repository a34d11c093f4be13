//! CAs that `provision` creates. The key of such a CA is on every host of its service and nowhere else. The loss of one
//! host, or of the operator's machine, does not lose the CA.

use std::time::{SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyUsagePurpose, SubjectPublicKeyInfo,
};
use secrecy::{ExposeSecret as _, SecretString};

use super::context::Context;
use super::private_key::{generate_key, key_pair};
use crate::action::files::execute::write;
use crate::cluster::kubeadm::{Request, purpose, subject};
use crate::cluster::state::is_valid_ca;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::comment;
use crate::host::{Answer, Probe};
use crate::inventory::KeyAlgorithm;

/// The validity of a CA in days, for the whole life of a cluster.
const CA_DAYS: i64 = 3650;
/// The validity of a host's certificate in days. `apply` renews it before it expires.
pub(crate) const LEAF_DAYS: i64 = 825;
/// The validity in days of a kubeadm certificate that another CA issues again. It is the same as in kubeadm.
const REISSUED_DAYS: i64 = 365;
/// How far the clock of a node may be behind that of the operator's machine, in seconds.
const BACKDATED: i64 = 3600;

/// The CA of a service, and its place on the hosts.
pub(crate) struct Authority<'a> {
    /// The name in messages, like "the registry's CA".
    pub(crate) title: &'a str,
    /// The common name of the CA.
    pub(crate) name: String,
    /// The directory of `ca.crt` and `ca.key`.
    pub(crate) dir: &'a str,
    /// The hosts that have the CA, in the order in which they are probed.
    pub(crate) peers: &'a [String],
    /// The certificate and the key of a CA that another tool created. It is used only when a plan names its digest.
    pub(crate) inherited: Option<[&'a str; 2]>,
}

/// A CA on a host.
struct Found<'a> {
    peer: &'a str,
    cert: String,
    key_path: String,
}

/// A CA with its key.
pub(crate) struct Ca {
    pub(crate) cert: String,
    key: SecretString,
}

/// A certificate to issue.
pub(crate) struct Leaf<'a> {
    pub(crate) name: &'a str,
    /// DNS names and IP addresses.
    pub(crate) sans: &'a [String],
    pub(crate) usages: &'a [ExtendedKeyUsagePurpose],
}

impl Authority<'_> {
    /// The existing CA of the hosts. When there is none, a new CA, which `host` is the first to receive.
    ///
    /// Errors: no host has the planned CA `wanted`.
    pub(crate) async fn obtain(&self, ctx: &Context, host: &str, wanted: Option<&Digest>) -> Result<Ca> {
        match self.existing(ctx, wanted).await? {
            Some(found) => self.with_key(ctx, found).await,
            None if wanted.is_none() => Ca::new(&self.name, None, ctx.inventory.certificates.key_algorithm),
            None => {
                Err(Error::failed(format!("{} has changed since the plan: no host has the planned one", self.title))
                    .on(host)
                    .hint("create a new plan"))
            }
        }
    }

    /// The existing CA, to sign a certificate for a host that does not receive the CA's key.
    pub(crate) async fn of_hosts(&self, ctx: &Context, host: &str, wanted: Option<&Digest>) -> Result<Ca> {
        self.with_key(ctx, self.existing(ctx, wanted).await?.ok_or_else(|| self.missing(host))?).await
    }

    /// The certificate of the existing CA, without its key.
    pub(crate) async fn certificate(&self, ctx: &Context, host: &str, wanted: Option<&Digest>) -> Result<String> {
        Ok(self.existing(ctx, wanted).await?.ok_or_else(|| self.missing(host))?.cert)
    }

    fn missing(&self, host: &str) -> Error {
        Error::failed(format!("no host has {}", self.title)).on(host).hint("run apply again: it creates a new one")
    }

    async fn with_key(&self, ctx: &Context, Found { peer, cert, key_path }: Found<'_>) -> Result<Ca> {
        let key = content(ctx, peer, &key_path).await?;
        let key = key.ok_or_else(|| Error::failed(format!("the key of {} is missing", self.title)).on(peer))?;
        Ok(Ca { cert, key: key.into() })
    }

    /// Finds a valid CA on the hosts: the one with the digest `wanted`, or the first one. The host also has the key, which
    /// is not read here.
    async fn existing(&self, ctx: &Context, wanted: Option<&Digest>) -> Result<Option<Found<'_>>> {
        let own = ["crt", "key"].map(|ending| format!("{}/ca.{ending}", self.dir));
        let inherited = self.inherited.filter(|_| wanted.is_some()).map(|paths| paths.map(str::to_owned));
        for [cert_path, key_path] in [own].into_iter().chain(inherited) {
            for peer in self.peers {
                let key = ctx.probe(peer, Probe::File(key_path.clone())).await?;
                let cert = content(ctx, peer, &cert_path).await?;
                let Some(cert) = cert.filter(|_| matches!(key, Answer::File(_))) else { continue };
                let fits = wanted.is_none_or(|w| *w == Digest::of(cert.as_bytes()));
                if fits && is_valid_ca(&cert, now()) {
                    return Ok(Some(Found { peer, cert, key_path }));
                }
            }
        }
        Ok(None)
    }
}

impl Ca {
    /// Creates a CA with this common name.
    pub(crate) fn new(name: &str, days: Option<u32>, algorithm: Option<KeyAlgorithm>) -> Result<Self> {
        let making = || format!("failed to create the {name}");
        let mut params = params(name, days.map_or(CA_DAYS, i64::from))?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = generate_key(algorithm).context(making)?;
        let cert = params.self_signed(&key).context(making)?;
        Ok(Self { cert: cert.pem(), key: key.serialize_pem().into() })
    }

    /// Issues a certificate for a new key. Returns both in PEM.
    pub(crate) fn issue(&self, leaf: &Leaf<'_>, algorithm: Option<KeyAlgorithm>) -> Result<(String, SecretString)> {
        let making = || format!("failed to create a certificate for {}", leaf.name);
        let signer = key_pair(self.key.expose_secret()).context(making)?;
        let issuer = Issuer::from_ca_cert_pem(&self.cert, signer).context(making)?;
        let mut params = params(leaf.name, LEAF_DAYS)?;
        params.subject_alt_names = CertificateParams::new(leaf.sans.to_vec()).context(making)?.subject_alt_names;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = leaf.usages.to_vec();
        params.use_authority_key_identifier_extension = true;
        let key = generate_key(algorithm).context(making)?;
        let cert = params.signed_by(&key, &issuer).context(making)?;
        Ok((cert.pem(), key.serialize_pem().into()))
    }

    /// The CA from the files of its certificate and key on a host.
    pub(crate) async fn of_files(ctx: &Context, host: &str, cert: &str, key: &str) -> Result<Self> {
        let missing = |path: &str| Error::failed(format!("{path} is missing")).on(host);
        let cert = content(ctx, host, cert).await?.ok_or_else(|| missing(cert))?;
        let key = content(ctx, host, key).await?.ok_or_else(|| missing(key))?;
        Ok(Self { cert, key: key.into() })
    }

    /// The CA from its certificate and key in PEM.
    pub(crate) fn of_pem(cert: String, key: SecretString) -> Self {
        Self { cert, key }
    }

    /// Writes the key to a file that only root can read.
    pub(crate) async fn put_key(&self, ctx: &Context, host: &str, path: &str) -> Result<()> {
        secret(ctx, host, path, &self.key).await
    }

    /// Issues a certificate as specified by `request`, for the public key in the certificate `old` (DER). Nothing else
    /// is copied from `old`, because it comes from a node. The private key stays on the node.
    ///
    /// Errors: `old` cannot be read, or has another common name than `request`.
    pub(crate) fn reissue(&self, request: &Request, old: &[u8], days: Option<u32>) -> Result<String> {
        let making = || format!("failed to issue the certificate {}", request.name);
        let (_, old) = x509_parser::parse_x509_certificate(old).context(making)?;
        let mut names = old.subject().iter_common_name();
        if names.next().and_then(|n| n.as_str().ok()) != Some(&*request.common_name) || names.next().is_some() {
            let found = comment(&old.subject().to_string());
            return Err(Error::failed(format!(
                "the existing certificate is for {found}, not for CN={}",
                request.common_name
            )));
        }
        let mut params = params(&request.common_name, days.map_or(REISSUED_DAYS, i64::from))?;
        params.distinguished_name = subject(request);
        params.subject_alt_names = CertificateParams::new(request.sans.clone()).context(making)?.subject_alt_names;
        params.extended_key_usages = request.usages.iter().map(purpose).collect();
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        params.use_authority_key_identifier_extension = true;
        let signer = key_pair(self.key.expose_secret()).context(making)?;
        let issuer = Issuer::from_ca_cert_pem(&self.cert, signer).context(making)?;
        let key = SubjectPublicKeyInfo::from_der(old.public_key().raw).context(making)?;
        Ok(params.signed_by(&key, &issuer).context(making)?.pem())
    }

    /// Writes the CA to a host of its service. The certificates that it signs are written later, so a probe detects an
    /// interrupted run, and the next run repeats the change.
    pub(crate) async fn put(&self, ctx: &Context, host: &str, dir: &str) -> Result<()> {
        secret(ctx, host, &format!("{dir}/ca.key"), &self.key).await?;
        write(ctx, host, &format!("{dir}/ca.crt"), &self.cert, 0o644).await
    }

    /// Issues a certificate and writes it to the host as `DIR/FILE.crt`, after its key.
    pub(crate) async fn put_leaf(
        &self,
        ctx: &Context,
        host: &str,
        dir: &str,
        file: &str,
        leaf: &Leaf<'_>,
    ) -> Result<()> {
        let (cert, key) = self.issue(leaf, ctx.inventory.certificates.key_algorithm)?;
        secret(ctx, host, &format!("{dir}/{file}.key"), &key).await?;
        write(ctx, host, &format!("{dir}/{file}.crt"), &cert, 0o644).await
    }
}

/// Writes a key to a file that only root can read.
pub(crate) async fn secret(ctx: &Context, host: &str, path: &str, key: &SecretString) -> Result<()> {
    ctx.write_secret(host, path, key.expose_secret().as_bytes(), 0o600).await
}

/// The content of a file. `None` when the file does not exist or is not text.
pub(crate) async fn content(ctx: &Context, host: &str, path: &str) -> Result<Option<String>> {
    let Answer::File(file) = ctx.probe(host, Probe::Content(path.into())).await? else { return Ok(None) };
    Ok(file.content.and_then(|bytes| String::from_utf8(bytes).ok()))
}

/// The current time in seconds since the epoch.
pub(crate) fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| i64::try_from(d.as_secs()).unwrap_or(i64::MAX))
}

fn params(name: &str, days: i64) -> Result<CertificateParams> {
    let mut params = CertificateParams::default();
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    params.distinguished_name = subject;
    let at =
        |seconds: i64| time::OffsetDateTime::from_unix_timestamp(seconds).context(|| "failed to read the clock".into());
    params.not_before = at(now() - BACKDATED)?;
    params.not_after = at(now() + days * 86_400)?;
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::kubeadm::Usage;

    fn kubelet(name: &str) -> Request {
        Request {
            name: "kubelet".into(),
            authority: crate::cluster::kubeadm::Authority::Cluster,
            common_name: format!("system:node:{name}"),
            organization: Some("system:nodes".into()),
            sans: Vec::new(),
            usages: vec![Usage::ClientAuth],
            path: "/etc/kubernetes/kubelet.conf".into(),
            kubeconfig: None,
        }
    }

    fn der(pem: &str) -> Vec<u8> {
        x509_parser::pem::parse_x509_pem(pem.as_bytes()).unwrap_or_else(|e| panic!("{e}")).1.contents
    }

    /// The old certificate is from kubeadm, and its RSA key is not in the repository. It has names and usages
    /// that the request does not have.
    #[test]
    fn ca_and_certificate_get_the_prescribed_lifetime_and_key() -> std::result::Result<(), Box<dyn std::error::Error>> {
        for (algorithm, bits) in [(KeyAlgorithm::Rsa2048, 2048), (KeyAlgorithm::EcdsaP384, 384)] {
            let ca = Ca::new("t", Some(730), Some(algorithm))?;
            let leaf = der(&ca.reissue(&kubelet("w1"), &der(include_str!("rsa.pem")), Some(90))?);
            let ca = der(&ca.cert);
            let (ca, leaf) =
                (x509_parser::parse_x509_certificate(&ca)?.1, x509_parser::parse_x509_certificate(&leaf)?.1);

            assert_eq!(ca.public_key().parsed()?.key_size(), bits);
            assert_eq!(
                [&ca, &leaf].map(|cert| (cert.validity().not_after.timestamp() - now() + 600) / 86_400),
                [730, 90]
            );
        }
        Ok(())
    }

    #[test]
    fn reissued_certificate_keeps_only_the_public_key_of_the_old_certificate() {
        let old = der(include_str!("rsa.pem"));
        let ca = Ca::new("t", None, None).unwrap_or_else(|e| panic!("{e}"));
        let new = der(&ca.reissue(&kubelet("w1"), &old, None).unwrap_or_else(|e| panic!("{e}")));
        let ca = der(&ca.cert);
        let read = |der| x509_parser::parse_x509_certificate(der).unwrap_or_else(|e| panic!("{e}")).1;
        let (old, new, ca) = (read(&old), read(&new), read(&ca));
        assert!(new.verify_signature(Some(ca.public_key())).is_ok());
        assert_eq!(new.public_key().raw, old.public_key().raw);
        assert_eq!(new.subject().to_string(), "O=system:nodes, CN=system:node:w1");
        assert!(old.subject_alternative_name().is_ok_and(|s| s.is_some()));
        assert!(new.subject_alternative_name().is_ok_and(|s| s.is_none()));
        let usage = new.extended_key_usage().ok().flatten().map(|u| (u.value.server_auth, u.value.client_auth));
        assert_eq!((usage, new.is_ca()), (Some((false, true)), false));
    }

    #[test]
    fn ca_signs_with_a_key_in_each_encoding_of_kubeadm_and_openssl()
    -> std::result::Result<(), Box<dyn std::error::Error>> {
        let dir = tempfile::tempdir()?;
        for (make, label) in [
            ("genrsa -traditional 2048", "BEGIN RSA PRIVATE"),
            ("genrsa 2048", "BEGIN PRIVATE"),
            ("ecparam -genkey -noout -name prime256v1", "BEGIN EC PRIVATE"),
            ("ecparam -genkey -name secp384r1", "BEGIN EC PARAMETERS"),
        ] {
            let line = format!("openssl {make} >key && openssl req -x509 -key key -subj /CN=kubernetes");
            let made = std::process::Command::new("sh").args(["-c", &line]).current_dir(&dir).output()?;
            let key = std::fs::read_to_string(dir.path().join("key"))?;
            assert!(made.status.success() && key.contains(label), "{make}");
            let ca = Ca::of_pem(String::from_utf8(made.stdout)?, key.into());
            let new = der(&ca.reissue(&kubelet("w1"), &der(include_str!("rsa.pem")), None).map_err(|e| e.report())?);
            let ca = der(&ca.cert);
            let (new, ca) = (x509_parser::parse_x509_certificate(&new)?.1, x509_parser::parse_x509_certificate(&ca)?.1);
            assert!(new.verify_signature(Some(ca.public_key())).is_ok() && new.issuer() == ca.subject(), "{make}");
        }
        Ok(())
    }

    #[test]
    fn certificate_with_another_subject_is_not_reissued() {
        let ca = Ca::new("t", None, None).unwrap_or_else(|e| panic!("{e}"));
        let old = der(include_str!("rsa.pem"));
        let error = ca.reissue(&kubelet("w2"), &old, None).map_or_else(|e| e.report(), |_| String::new());
        assert!(error.contains("CN=system:node:w1, not for CN=system:node:w2"), "{error}");
        let mut params = params("system:node:w2", 1).unwrap_or_else(|e| panic!("{e}"));
        params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 3]), "kubernetes-admin");
        let key = generate_key(None).unwrap_or_else(|e| panic!("{e}"));
        let two = params.self_signed(&key).unwrap_or_else(|e| panic!("{e}"));
        let error = ca.reissue(&kubelet("w2"), two.der(), None).map_or_else(|e| e.report(), |_| String::new());
        assert!(error.contains("not for CN=system:node:w2"), "{error}");
    }

    #[test]
    fn leaf_certificate_and_expired_ca_are_not_valid_cas() {
        let ca = Ca::new("t", None, None).unwrap_or_else(|e| panic!("{e}"));
        let leaf = Leaf { name: "a", sans: &["a".to_owned()], usages: &[ExtendedKeyUsagePurpose::ServerAuth] };
        let (cert, _) = ca.issue(&leaf, None).unwrap_or_else(|e| panic!("{e}"));
        assert!(is_valid_ca(&ca.cert, now()));
        assert!(!is_valid_ca(&cert, now()), "a host's certificate is no CA");
        assert!(!is_valid_ca(&ca.cert, now() + CA_DAYS * 86_400));
    }
}
