//! `[certificates]`: who signs the cluster's certificates.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use x509_parser::pem::Pem;

/// The lifetime that kubeadm gives to certificates.
pub(super) const DEFAULT_VALIDITY_DAYS: u32 = 365;

/// `[certificates]`
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Certificates {
    /// Who signs the cluster's certificates.
    pub mode: CertificatesMode,
    /// With mode "external": a PEM file, relative to the inventory, that contains only the certificate of the cluster's
    /// CA.
    pub ca: Option<PathBuf>,
    /// With mode "external": a PEM file that contains only the certificate of the CA of the API aggregation layer.
    pub front_proxy_ca: Option<PathBuf>,
    /// With mode "external" and etcd on the control planes: a PEM file that contains only the certificate of etcd's CA.
    pub etcd_ca: Option<PathBuf>,
    /// When each control plane renews its certificates itself, as `OnCalendar=` of systemd, like "monthly", or "never".
    /// Without this key: when a third of the life of one is left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renew_schedule: Option<String>,
    /// The lifetime of new certificates, by default 365. It needs Kubernetes 1.31, like the next two keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validity_days: Option<u32>,
    /// The lifetime of new CAs of Kubernetes, by default 3650.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_validity_days: Option<u32>,
    /// The algorithm of new keys. By default, kubeadm creates RSA-2048 and provision ECDSA-P256.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_algorithm: Option<KeyAlgorithm>,
    /// The content of these files, read when the inventory is loaded. It is serialized so that the digest of the
    /// inventory, which a plan records, depends on it.
    #[serde(skip_deserializing, skip_serializing_if = "Authorities::is_empty")]
    #[schemars(skip)]
    pub authorities: Authorities,
}

/// When a control plane renews its own certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Renewal<'a> {
    /// As soon as one has fewer days left.
    BeforeExpiry { days: u32 },
    /// At the times of this `OnCalendar=` of systemd.
    Scheduled(&'a str),
}

impl Certificates {
    /// `None` when the control planes do not renew their certificates.
    #[must_use]
    pub fn renewal(&self) -> Option<Renewal<'_>> {
        // Two runs of the daily timer can be a day and a half apart.
        let days = (self.validity_days.unwrap_or(DEFAULT_VALIDITY_DAYS) / 3).max(2);
        match self.renew_schedule.as_deref() {
            Some("never") => None,
            Some(schedule) => Some(Renewal::Scheduled(schedule)),
            None => (!self.is_external()).then_some(Renewal::BeforeExpiry { days }),
        }
    }
}

/// Who signs the cluster's certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CertificatesMode {
    /// kubeadm, with CAs that it creates on the control planes.
    #[default]
    Kubeadm,
    /// External CAs, whose keys are not on the nodes. The nodes create their own keys and keep them: only requests
    /// leave the nodes (`provision certs csr`), and only certificates are installed (`provision certs install`).
    External,
}

/// The algorithm of a key, with the name that kubeadm uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum KeyAlgorithm {
    /// RSA with 2048 bits.
    #[serde(rename = "RSA-2048")]
    Rsa2048,
    /// RSA with 3072 bits.
    #[serde(rename = "RSA-3072")]
    Rsa3072,
    /// RSA with 4096 bits.
    #[serde(rename = "RSA-4096")]
    Rsa4096,
    /// ECDSA on the curve P-256.
    #[serde(rename = "ECDSA-P256")]
    EcdsaP256,
    /// ECDSA on the curve P-384, from Kubernetes 1.34 on.
    #[serde(rename = "ECDSA-P384")]
    EcdsaP384,
}

impl KeyAlgorithm {
    /// The size of an RSA key.
    #[must_use]
    pub fn rsa_bits(self) -> Option<usize> {
        match self {
            Self::Rsa2048 => Some(2048),
            Self::Rsa3072 => Some(3072),
            Self::Rsa4096 => Some(4096),
            Self::EcdsaP256 | Self::EcdsaP384 => None,
        }
    }
}

/// The certificates of the CAs in PEM.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Authorities {
    /// The certificate in the file `ca`.
    pub ca: Option<String>,
    /// The certificate in the file `front_proxy_ca`.
    pub front_proxy_ca: Option<String>,
    /// The certificate in the file `etcd_ca`.
    pub etcd_ca: Option<String>,
}

impl Authorities {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Certificates {
    /// The lifetimes and the algorithm that are set, as kubeadm stores them in its ClusterConfiguration.
    #[must_use]
    pub fn kubeadm_settings(&self) -> BTreeMap<String, String> {
        let duration = |days: u32| format!("{}h0m0s", u64::from(days) * 24);
        let settings = [
            ("certificateValidityPeriod", self.validity_days.map(duration)),
            ("caCertificateValidityPeriod", self.ca_validity_days.map(duration)),
            ("encryptionAlgorithm", serde_json::json!(self.key_algorithm).as_str().map(str::to_owned)),
        ];
        settings.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }

    /// Whether external CAs sign the certificates.
    #[must_use]
    pub fn is_external(&self) -> bool {
        self.mode == CertificatesMode::External
    }

    /// The keys of `[certificates]` that name the file of a CA, each with its file.
    #[must_use]
    pub fn files(&self) -> [(&'static str, Option<&Path>); 3] {
        [
            ("ca", self.ca.as_deref()),
            ("front_proxy_ca", self.front_proxy_ca.as_deref()),
            ("etcd_ca", self.etcd_ca.as_deref()),
        ]
    }
}

/// The only certificate in `text`, which must be that of a CA, in PEM as kubeadm writes it. kubeadm compares the file
/// byte by byte.
///
/// # Errors
/// The reason, as the end of a sentence that begins with the name of the file.
pub(super) fn authority(text: &str) -> Result<String, &'static str> {
    if text.contains("PRIVATE KEY") {
        return Err("contains a private key");
    }
    let mut blocks = Pem::iter_from_buffer(text.as_bytes());
    let (Some(Ok(block)), None) = (blocks.next(), blocks.next()) else {
        return Err("does not contain exactly one certificate in PEM");
    };
    if !block.parse_x509().is_ok_and(|cert| cert.is_ca()) {
        return Err("does not contain the certificate of a CA");
    }
    Ok(crate::core::pem::certificate_pem(&block.contents))
}
