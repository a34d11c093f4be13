//! The state of a rotation on one node.

use std::collections::{BTreeMap, BTreeSet};

use x509_parser::pem::Pem;

use super::ca::ClusterCa;
use super::phase::RotationPhase;
use crate::cluster::kubeadm::{Request, pem_blocks, unreadable};
use crate::cluster::state::certs_probe;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Result};
use crate::core::pem::certificate_pem;
use crate::host::{Answer, Probe, Query};

/// The state of a CA and its rotation on one node. CAs are identified by the digests of their certificates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeState {
    /// The directory of the rotation exists.
    pub begun: bool,
    /// The key of the CA exists.
    pub key: bool,
    /// The old and the new CA, if the node has both with their keys.
    pub staged: Option<(Digest, Digest)>,
    /// The CAs in the file of the CA. The one that signs comes first.
    pub bundle: Vec<Digest>,
    /// The CAs in each kubeconfig.
    pub trusts: BTreeMap<String, Vec<Digest>>,
    /// The certificates of this CA that the node should have according to the inventory, by path.
    pub leaves: BTreeMap<String, Leaf>,
    /// The paths of other certificates of this CA. A rotation does not replace them.
    pub foreign: BTreeSet<String>,
    /// The path of the CA with which the controller manager signs.
    pub signer: Option<String>,
    /// The last phase that this node has completed, including the restart of its programs.
    pub reached: Option<RotationPhase>,
    /// The last phase that the whole cluster has completed.
    pub cluster: Option<RotationPhase>,
    /// The time since when new pods trust both CAs (RFC 3339, UTC).
    pub since: Option<String>,
    /// The certificates of the CAs in PEM format.
    pub authorities: BTreeMap<Digest, String>,
}

/// A certificate that the CA must have signed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Leaf {
    /// The CA that signed it. `None` until [`resolve`] has found it, or when no known CA did.
    pub by: Option<Digest>,
    /// The certificate in DER format.
    pub der: Vec<u8>,
}

/// The probes for the state of a rotation, in the order in which [`node_state`] reads their answers.
#[must_use]
pub fn rotation_probes(cluster_ca: ClusterCa) -> [Probe; 2] {
    let dir = cluster_ca.dir();
    let pairs = [format!("{dir}/old.crt"), format!("{dir}/new.crt")];
    [certs_probe(&[&pairs[0], &pairs[1]]), Query::Rotation.probe(&[&dir, cluster_ca.key()])]
}

/// Reads the answers to [`rotation_probes`]. `held` has the certificates that the node should have, by path.
///
/// Errors: a probe failed, or a certificate cannot be read.
pub fn node_state(cluster_ca: ClusterCa, held: &BTreeMap<String, Request>, answers: &[Answer]) -> Result<NodeState> {
    let failed = || "failed to read the certificates".to_owned();
    let [certificates, state] = answers else { return Err(Error::failed(failed())) };
    let (certificates, fields) = (certificates.output().context(failed)?, state.fields().context(failed)?);
    let phase = |key: &str| fields.optional(key).and_then(|word| RotationPhase::read(&word));
    let mut seen = NodeState {
        begun: fields.flag("begun").context(failed)?,
        key: fields.flag("key").context(failed)?,
        signer: fields.optional("signer"),
        reached: phase("reached"),
        cluster: phase("cluster"),
        since: fields.optional("since"),
        ..NodeState::default()
    };
    let dir = cluster_ca.dir();
    let (mut old, mut new) = (None, None);
    for (path, block) in pem_blocks(certificates)? {
        let digest = Digest::of(&block.contents);
        if path == cluster_ca.cert() {
            seen.bundle.push(digest.clone());
        } else if path == format!("{dir}/old.crt") {
            old = Some(digest.clone());
        } else if path == format!("{dir}/new.crt") {
            new = Some(digest.clone());
        } else {
            if held.get(&path).is_some_and(|r| r.authority == cluster_ca.authority()) {
                // The first certificate of a file belongs to the node. The others are its intermediate CAs.
                seen.leaves.entry(path).or_insert(Leaf { by: None, der: block.contents });
            } else if cluster_ca.signs(&path) {
                seen.foreign.insert(path);
            }
            continue;
        }
        seen.authorities.insert(digest, certificate_pem(&block.contents));
    }
    if fields.flag("staged").context(failed)? {
        seen.staged = old.zip(new);
    }
    let trusts: String = state.output()?.split_inclusive('\n').filter(|line| line.starts_with("data ")).collect();
    if cluster_ca == ClusterCa::Kubernetes {
        for (path, block) in pem_blocks(&trusts)? {
            seen.trusts.entry(path).or_default().push(Digest::of(&block.contents));
        }
    }
    Ok(seen)
}

/// Sets [`Leaf::by`]: finds out which CA of the control planes signed each certificate.
///
/// Errors: a certificate cannot be read.
pub fn resolve(all: &mut BTreeMap<String, NodeState>, planes: &[String]) -> Result<()> {
    let known: BTreeMap<Digest, String> =
        planes.iter().filter_map(|p| all.get(p)).flat_map(|s| s.authorities.clone()).collect();
    let mut authorities = Vec::new();
    for (digest, text) in &known {
        let block = Pem::iter_from_buffer(text.as_bytes()).next().and_then(std::result::Result::ok);
        authorities.push((digest, block.ok_or_else(|| unreadable("a CA", "it is not PEM"))?));
    }
    for (host, seen) in all {
        for (path, leaf) in &mut seen.leaves {
            let (_, leaf_x509) = x509_parser::parse_x509_certificate(&leaf.der)
                .map_err(|e| unreadable(path, &e.to_string()).on(host))?;
            leaf.by = None;
            for (digest, block) in &authorities {
                let ca = block.parse_x509().map_err(|e| unreadable("a CA", &e.to_string()).on(host))?;
                if leaf_x509.verify_signature(Some(ca.public_key())).is_ok() {
                    leaf.by = Some((*digest).clone());
                }
            }
        }
    }
    Ok(())
}
