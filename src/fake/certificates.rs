//! Certificates on a machine, and what fails after they expired.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair, SubjectPublicKeyInfo,
};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

use super::effect::{broken, done};
use super::machine::Machine;
use super::world::World;
use crate::action::execute::{SignOrder, sign_with};
use crate::cluster::kubeadm::Expired;
use crate::core::node_paths::{KUBELET_CLIENT, KUBELET_CONF};
use crate::host::Output;

const CA: &str = include_str!("ca.pem");
const KEY: &str = include_str!("key.pem");
const API_SERVER: [&str; 2] = ["/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/apiserver-etcd-client.crt"];
/// The certificate of the kubelet in a cluster with external CAs.
const PLACED_KUBELET: &str = "/etc/kubernetes/pki/kubelet.crt";
const ETCD: [&str; 2] = ["/etc/kubernetes/pki/etcd/server.crt", "/etc/kubernetes/pki/etcd/peer.crt"];

/// Returns the certificates in a file: those in PEM, or those in the field of a kubeconfig.
fn blocks(path: &str, content: &[u8]) -> Vec<Pem> {
    if path.ends_with(".conf") {
        let text = String::from_utf8_lossy(content);
        let data = text.lines().filter_map(|l| l.trim().strip_prefix("client-certificate-data: "));
        let pem: Vec<u8> = data.filter_map(|d| STANDARD.decode(d).ok()).flatten().collect();
        return Pem::iter_from_buffer(&pem).flatten().collect();
    }
    if path.ends_with(".crt") || path.ends_with(".pem") {
        return Pem::iter_from_buffer(content).flatten().collect();
    }
    Vec::new()
}

/// When the first certificate in a file expires, in seconds since the epoch.
pub(super) fn ends(path: &str, content: &[u8]) -> Option<i64> {
    let first = blocks(path, content).into_iter().next()?;
    first.parse_x509().ok().map(|cert| cert.validity().not_after.timestamp())
}

impl World {
    /// The clock of the machines in seconds since the epoch; that of the operator's machine when `now_s` is 0.
    fn now(&self) -> i64 {
        let real =
            || SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| i64::try_from(d.as_secs()).unwrap_or(0));
        if self.now_s == 0 { real() } else { self.now_s }
    }

    pub(super) fn ended(&self, name: &str, paths: &[&str]) -> bool {
        self.machines.get(name).is_some_and(|m| m.ended(paths, self.now()))
    }

    /// Whether the certificates that the API server presents to its clients and to etcd have not expired.
    pub(super) fn api_server_is_accepted(&self, name: &str) -> bool {
        !self.ended(name, &API_SERVER)
    }

    /// Whether the certificates that the member presents to its peers and clients have not expired.
    pub(super) fn etcd_is_accepted(&self, name: &str) -> bool {
        !self.ended(name, &ETCD)
    }

    /// Whether the client certificate of the kubelet has not expired. A kubelet with an expired one ends at its next
    /// start, or within minutes.
    pub(super) fn kubelet_works(&self, name: &str) -> bool {
        !self.ended(name, &[KUBELET_CLIENT, KUBELET_CONF, PLACED_KUBELET]) && !self.has_lost_certificate(name)
    }

    pub(super) fn has_lost_certificate(&self, name: &str) -> bool {
        self.machines.get(name).is_some_and(|m| m.text(KUBELET_CONF).contains(KUBELET_CLIENT) && !m.has(KUBELET_CLIENT))
    }

    /// Imitates the script in which a kubelet requests a certificate with a bootstrap token.
    pub(super) fn bootstrap_kubelet(&mut self, name: &str, token: &[u8], now: u64) -> Output {
        let is_accepted = self.api_answers(name) && self.tokens.contains(String::from_utf8_lossy(token).trim());
        let Some(machine) = self.machines.get_mut(name).filter(|_| is_accepted) else {
            return broken(1, "Unauthorized");
        };
        machine.write(KUBELET_CLIENT, CA.as_bytes(), 0o600, now);
        machine.start("kubelet.service", now);
        done("")
    }

    /// Imitates `provision` on a control plane, which signs certificates there.
    pub(super) fn sign_certificates(&self, name: &str, stdin: &[u8]) -> Output {
        let Some(m) = self.machines.get(name) else { return broken(255, "no machine") };
        let Ok(order) = serde_json::from_slice::<SignOrder>(stdin) else { return broken(2, "bad order") };
        let (cert, key) = (m.text(&order.cert.to_string_lossy()), m.text(&order.key.to_string_lossy()));
        match sign_with(&cert, key, &order.leaves) {
            Ok(signed) => done(serde_json::to_string(&signed).unwrap_or_default()),
            Err(error) => broken(1, error.report()),
        }
    }

    /// Imitates the script that copies certificates and keys to the paths where Kubernetes reads them.
    pub(super) fn place_certificates(&mut self, name: &str, dir: &str, words: &[&str], now: u64) -> Output {
        let Some(m) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        let all: Vec<(String, String)> = words.iter().flat_map(|word| placed(m, dir, word)).collect();
        for (path, text) in all {
            m.write(&path, text.as_bytes(), 0o600, now);
        }
        done("")
    }

    /// The files that [`Self::place_certificates`] would change.
    pub(super) fn not_placed(&self, name: &str, dir: &str, words: &[&str]) -> String {
        let Some(m) = self.machines.get(name) else { return String::new() };
        let all = words.iter().flat_map(|word| placed(m, dir, word));
        all.filter(|(path, text)| !m.has(path) || m.text(path) != *text).map(|(path, _)| path + "\n").collect()
    }

    /// Imitates `kubeadm certs renew all` for certificates that a CA signed: the subject stays, and the validity is
    /// extended by a year.
    pub(super) fn renew_leaves(&mut self, name: &str, now: u64) {
        let today = self.now();
        let Some(m) = self.machines.get_mut(name) else { return };
        let leaves: Vec<(String, String)> = m
            .files
            .iter()
            .filter(|(path, _)| {
                let kubeadms = path.starts_with("/etc/kubernetes/") && *path != KUBELET_CONF;
                // `renew_certificate` creates this one from the configuration.
                kubeadms && path.as_str() != API_SERVER[0]
            })
            .filter_map(|(path, file)| {
                let old = blocks(path, &file.content).into_iter().next()?;
                let until = file.ends?.max(today) + 365 * 86_400;
                Some((path.clone(), renewed(&old, time::OffsetDateTime::from_unix_timestamp(until).ok()?)?))
            })
            .collect();
        for (path, pem) in leaves {
            let text = if path.ends_with(".conf") {
                super::rotation::with_field(&m.text(&path), "client-certificate-data", &STANDARD.encode(&pem))
            } else {
                pem
            };
            m.write(&path, text.as_bytes(), 0o600, now);
        }
    }

    /// Lets the certificates in these files of a machine expire, for tests: replaces each by a certificate with the
    /// same subject and key that expired long ago.
    pub fn end_certificates(&mut self, name: &str, which: impl Fn(&Expired) -> bool) {
        let now = self.tick();
        let until = rcgen::date_time_ymd(2020, 1, 1);
        let Some(m) = self.machines.get_mut(name) else { return };
        let files: Vec<(String, Vec<u8>)> = m.files.iter().map(|(p, f)| (p.clone(), f.content.clone())).collect();
        for (path, content) in files {
            let wanted = which(&Expired { path: path.clone(), since: 0, ca: false });
            let Some(pem) = blocks(&path, &content).first().filter(|_| wanted).and_then(|old| renewed(old, until))
            else {
                continue;
            };
            let text = String::from_utf8_lossy(&content).into_owned();
            let text = if path.ends_with(".conf") {
                super::rotation::with_field(&text, "client-certificate-data", &STANDARD.encode(&pem))
            } else {
                pem + text.find("-----BEGIN PRIVATE KEY").map_or("", |at| &text[at..])
            };
            m.write(&path, text.as_bytes(), 0o600, now);
        }
    }
}

/// Returns the same certificate with another end, signed by the CA of this world. `None` for the certificate of a CA.
fn renewed(old: &Pem, until: time::OffsetDateTime) -> Option<String> {
    let cert = old.parse_x509().ok().filter(|cert| !cert.is_ca())?;
    let names = cert.subject_alternative_name().ok().flatten();
    let names = names.iter().flat_map(|ext| &ext.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => crate::core::pem::address(bytes).map(|a| a.to_string()),
        _ => None,
    });
    let mut params = CertificateParams::new(names.collect::<Vec<_>>()).ok()?;
    params.distinguished_name = DistinguishedName::new();
    let groups = cert.subject().iter_organization().map(|a| (DnType::OrganizationName, a));
    for (kind, value) in groups.chain(cert.subject().iter_common_name().map(|a| (DnType::CommonName, a))) {
        params.distinguished_name.push(kind, value.as_str().ok()?);
    }
    let usage = cert.extended_key_usage().ok().flatten();
    let used = |is: bool, purpose: ExtendedKeyUsagePurpose| is.then_some(purpose);
    params.extended_key_usages = [
        used(usage.as_ref().is_some_and(|u| u.value.server_auth), ExtendedKeyUsagePurpose::ServerAuth),
        used(usage.as_ref().is_some_and(|u| u.value.client_auth), ExtendedKeyUsagePurpose::ClientAuth),
    ]
    .into_iter()
    .flatten()
    .collect();
    params.not_before = rcgen::date_time_ymd(2019, 1, 1);
    params.not_after = until;
    let issuer = Issuer::from_ca_cert_pem(CA, KeyPair::from_pem(KEY).ok()?).ok()?;
    let key = SubjectPublicKeyInfo::from_der(cert.public_key().raw).ok()?;
    Some(params.signed_by(&key, &issuer).ok()?.pem())
}

impl World {
    /// Returns what the probe `certs` prints of the files on a machine, without keys.
    pub(super) fn certificates(&self, name: &str) -> String {
        let files = self.machines.get(name).into_iter().flat_map(|m| &m.files);
        let of_pki = |path: &str| path.starts_with("/etc/kubernetes/pki/") && path.ends_with(".crt");
        let certificates = files.filter(|(path, _)| of_pki(path) || path.ends_with("-current.pem"));
        let print = |(path, file): (&String, &super::machine::FakeFile)| {
            let text = String::from_utf8_lossy(&file.content);
            let certificate = text.split("-----BEGIN PRIVATE KEY").next().unwrap_or_default();
            format!("pem {path}\n{certificate}")
        };
        certificates.map(print).collect()
    }
}

/// The files that a word of `place_words` describes, with their content.
fn placed(m: &Machine, dir: &str, word: &str) -> Vec<(String, String)> {
    let copy = |from: &str, to: &str, ends: &[&str]| -> Vec<(String, String)> {
        ends.iter().map(|e| (format!("{to}{e}"), m.text(&format!("{dir}/{from}{e}")))).collect()
    };
    match word.split('|').collect::<Vec<_>>()[..] {
        ["crt", from, to] => vec![(to.to_owned(), m.text(&format!("{dir}/{from}.crt")))],
        ["pair", from, to] => copy(from, to, &[".crt", ".key"]),
        ["sa", from, to] => copy(from, to, &[".key", ".pub"]),
        ["conf", from, to, ..] => {
            let data = STANDARD.encode(m.text(&format!("{dir}/{from}.crt")));
            vec![(to.to_owned(), format!("    client-certificate-data: {data}\n"))]
        }
        ["link", _, to, .., pair] => vec![(to.to_owned(), format!("    client-certificate: {pair}.crt\n"))],
        _ => panic!("place-certificates: {word}"),
    }
}
