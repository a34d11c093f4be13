//! The external etcd that provision builds: its certificates, and the state of its hosts. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::state::certificates::identity::{Identity, identity_probe};
use crate::core::Digest;
use crate::core::error::Result;
use crate::core::node_paths::{ETCD_CLIENT_DIR, ETCD_DIR};
use crate::host::{Answer, Probe, Query};
use crate::inventory::Etcd;

/// The unit of a member.
pub const ETCD_UNIT: &str = "provision-etcd.service";
/// The name of the control planes' client certificate, without the file extensions.
pub const ETCD_CLIENT: &str = "apiserver-etcd-client";

/// The state of a host of etcd.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EtcdHost {
    /// The digest of the CA if the host can sign with it.
    pub ca: Option<Digest>,
    /// Whether the host has data of a member.
    pub data: bool,
    /// Whether the member was once part of a healthy etcd.
    pub formed: bool,
    /// Whether the unit of the member exists.
    pub unit: bool,
    /// Whether the member runs.
    pub active: bool,
    /// The release of the installed etcd.
    #[serde(default)]
    pub version: Option<String>,
    #[serde(skip)]
    pub site: Option<SiteMember>,
}

/// A member that Kubespray or KubeKey installed as a unit, and that provision has not taken over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteMember {
    /// Its name in etcd.
    pub name: String,
    /// Whether its unit runs.
    pub active: bool,
    /// The digest of its CA if the host has the key.
    pub ca: Option<Digest>,
}

/// The probe for the certificates of a member.
#[must_use]
pub fn etcd_identity_probe() -> Probe {
    identity_probe(ETCD_DIR, &["ca", "server", "peer"])
}

/// The probe for the client certificate of a control plane.
#[must_use]
pub fn etcd_client_probe() -> Probe {
    identity_probe(ETCD_CLIENT_DIR, &["ca", ETCD_CLIENT])
}

/// The probe for the state of a member on its host.
#[must_use]
pub fn etcd_host_probe() -> Probe {
    Query::EtcdHost.probe(&[])
}

/// The probe for the versions at the endpoints of an etcd that provision does not build. It runs on a control plane,
/// which has the files for the connection.
#[must_use]
pub fn external_etcd_probe(etcd: &Etcd) -> Probe {
    let file = |path: &Option<String>| path.clone().unwrap_or_default();
    let files = [file(&etcd.ca_file), file(&etcd.cert_file), file(&etcd.key_file)];
    let words: Vec<&str> = files.iter().chain(&etcd.endpoints).map(String::as_str).collect();
    Query::ExternalEtcd.probe(&words)
}

/// Reads the answer to [`external_etcd_probe`]: the version of each endpoint that answered.
pub fn external_etcd(answer: &Answer) -> Result<BTreeMap<String, String>> {
    let pairs = answer.output()?.lines().filter_map(|l| l.rsplit_once('='));
    Ok(pairs.map(|(endpoint, version)| (endpoint.to_owned(), version.to_owned())).collect())
}

/// Reads the answers to [`etcd_host_probe`] and [`etcd_identity_probe`].
pub fn etcd_host(host: &Answer, identity: &Answer) -> Result<EtcdHost> {
    let fields = host.fields()?;
    let site = |name: String| -> Result<SiteMember> {
        let ca = fields.optional("site_ca").map(|hex| hex.parse()).transpose()?;
        Ok(SiteMember { name, active: fields.flag("site_active")?, ca })
    };
    Ok(EtcdHost {
        site: fields.optional("site_name").map(site).transpose()?,
        ca: Identity::read(identity)?.ca(),
        data: fields.flag("data")?,
        formed: fields.flag("formed")?,
        unit: fields.flag("unit")?,
        active: fields.flag("active")?,
        version: fields.optional("version"),
    })
}

/// Whether the host has the key of the CA, and certificates of this CA for all these names. With `ca` = `None`, any
/// valid CA on the host counts.
pub(crate) fn is_member_whole(answer: &Answer, names: &[String], ca: Option<&Digest>) -> bool {
    Identity::read(answer).is_ok_and(|found| {
        found.can_sign() && found.trusts(ca) && ["server", "peer"].iter().all(|cert| found.has(cert, names))
    })
}

/// Whether a control plane has a client certificate of this CA. Never true while the CA is unknown.
pub(crate) fn is_client_whole(answer: &Answer, ca: Option<&Digest>) -> bool {
    ca.is_some()
        && Identity::read(answer)
            .is_ok_and(|found| found.trusts(ca) && !found.can_sign() && found.has(ETCD_CLIENT, &[]))
}

/// Whether the host has data of a member, or the configuration with which it joins the running etcd.
pub(crate) fn is_entered(answer: &Answer) -> bool {
    answer.fields().is_ok_and(|fields| fields.has("data", "yes") || fields.has("initial", "existing"))
}
