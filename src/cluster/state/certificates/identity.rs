//! Certificates that a CA of provision issued to hosts. Pure.

use std::collections::{BTreeMap, BTreeSet};

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

use crate::core::Digest;
use crate::core::error::Result;
use crate::core::pem::address;
use crate::host::{Answer, Probe, Query};

/// The next apply renews a certificate that expires in fewer days, because the next change window may be further away
/// than that.
pub const RENEW_DAYS: i64 = 90;

/// The probe for the certificates with these names in a directory.
pub(in crate::cluster::state) fn identity_probe(dir: &str, names: &[&str]) -> Probe {
    Query::Identity.probe(&[&[dir], names].concat())
}

/// The certificates of a host, and the names of the keys that it has.
pub(in crate::cluster::state) struct Identity {
    now: i64,
    certs: BTreeMap<String, String>,
    keys: BTreeSet<String>,
}

impl Identity {
    pub(in crate::cluster::state) fn read(answer: &Answer) -> Result<Self> {
        let mut found = Self { now: answer.fields()?.parsed("now")?, certs: BTreeMap::new(), keys: BTreeSet::new() };
        let mut at = String::new();
        for line in answer.output()?.lines() {
            match line.split_once('=') {
                Some(("now", _)) => {}
                Some(("key", name)) => {
                    found.keys.insert(name.to_owned());
                }
                Some(("cert", name)) => name.clone_into(&mut at),
                _ => {
                    let into = found.certs.entry(at.clone()).or_default();
                    into.push_str(line);
                    into.push('\n');
                }
            }
        }
        Ok(found)
    }

    fn cert(&self, name: &str) -> &str {
        self.certs.get(name).map_or("", String::as_str)
    }

    /// The digest of the CA if the host can sign with it: it has the key, and the certificate is valid long enough.
    pub(in crate::cluster::state) fn ca(&self) -> Option<Digest> {
        let pem = self.cert("ca");
        (self.keys.contains("ca") && is_valid_ca(pem, self.now)).then(|| Digest::of(pem.as_bytes()))
    }

    /// Whether the host trusts this CA. With `None`, any valid CA counts.
    pub(in crate::cluster::state) fn trusts(&self, ca: Option<&Digest>) -> bool {
        let pem = self.cert("ca");
        is_valid_ca(pem, self.now) && ca.is_none_or(|ca| *ca == Digest::of(pem.as_bytes()))
    }

    /// Whether the host has this certificate for all these names and its key, signed by the CA that it trusts.
    pub(in crate::cluster) fn has(&self, name: &str, names: &[String]) -> bool {
        self.keys.contains(name)
            && with_cert(self.cert(name), |cert| {
                lasts(cert, self.now, RENEW_DAYS)
                    && names.iter().all(|n| names_of(cert).contains(n))
                    && with_cert(self.cert("ca"), |ca| cert.verify_signature(Some(ca.public_key())).is_ok())
            })
    }

    /// Whether the host has the key of the CA.
    pub(in crate::cluster::state) fn can_sign(&self) -> bool {
        self.keys.contains("ca")
    }
}

/// Whether this PEM is a self-signed CA that stays valid for more than [`RENEW_DAYS`]. `now` is in seconds since 1970.
#[must_use]
pub fn is_valid_ca(pem: &str, now: i64) -> bool {
    with_cert(pem, |cert| {
        cert.is_ca() && lasts(cert, now, RENEW_DAYS) && cert.verify_signature(Some(cert.public_key())).is_ok()
    })
}

fn with_cert(pem: &str, evaluate: impl FnOnce(&X509Certificate<'_>) -> bool) -> bool {
    parse_x509_pem(pem.as_bytes()).is_ok_and(|(_, pem)| pem.parse_x509().is_ok_and(|cert| evaluate(&cert)))
}

fn lasts(cert: &X509Certificate<'_>, now: i64, days: i64) -> bool {
    let validity = cert.validity();
    validity.not_before.timestamp() <= now && validity.not_after.timestamp() > now + days * 86_400
}

fn names_of(cert: &X509Certificate<'_>) -> BTreeSet<String> {
    let names = cert.subject_alternative_name().ok().flatten().map(|san| san.value.general_names.clone());
    let text = |name: GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => address(bytes).map(|a| a.to_string()),
        _ => None,
    };
    names.into_iter().flatten().filter_map(text).collect()
}
