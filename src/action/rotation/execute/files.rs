//! The files of one node: the CAs that it trusts, and its certificates.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::authorities::coming;
use super::left_behind;
use super::read::{around, planes};
use crate::action::execute::{Context, give_to_kubelet, write, write_kubeconfig};
use crate::cluster::kubeadm::{Request, held};
use crate::cluster::rotation::{ClusterCa, Leaf, NodeState, Pair, RotationPhase, lacks, pair};
use crate::core::error::{Error, Result};
use crate::host::Script;
use crate::inventory::Node;

const SHORT: Duration = Duration::from_secs(60);

/// Writes the files of a phase on a node.
pub(crate) async fn write_trust(ctx: &Context, host: &str, cluster_ca: ClusterCa, phase: RotationPhase) -> Result<()> {
    let all = around(ctx, cluster_ca, host).await?;
    let pair = &known_pair(ctx, host, cluster_ca, &all)?;
    let node = ctx.inventory.nodes().into_iter().find(|n| n.name == host);
    let node = &node.ok_or_else(|| Error::failed("the inventory has no such node").on(host))?;
    let Some(seen) = all.get(host) else { return Ok(()) };
    if node.role.is_control_plane() {
        left_behind::check(ctx, cluster_ca, phase).await?;
    }
    Work { ctx, cluster_ca, node, phase, pair }.place(&all, seen).await
}

/// Records that a node has completed a phase, including the restart of its programs.
///
/// Errors: the node lacks something for that phase.
pub(crate) async fn record(ctx: &Context, host: &str, cluster_ca: ClusterCa, phase: RotationPhase) -> Result<()> {
    write(ctx, host, &format!("{}/reached", cluster_ca.dir()), &format!("{}\n", phase.word()), 0o600).await?;
    let all = around(ctx, cluster_ca, host).await?;
    let pair = known_pair(ctx, host, cluster_ca, &all)?;
    let lacking = all.get(host).map(|seen| lacks(cluster_ca, seen, &pair, phase)).unwrap_or_default();
    if lacking.is_empty() {
        return Ok(());
    }
    Err(Error::failed(format!("it lacks {}", lacking.join(", "))).on(host))
}

fn known_pair(ctx: &Context, host: &str, cluster_ca: ClusterCa, all: &BTreeMap<String, NodeState>) -> Result<Pair> {
    pair(cluster_ca, &planes(ctx), all)?.ok_or_else(|| Error::failed("no control plane has both CAs").on(host))
}

/// One phase on one node.
struct Work<'a> {
    ctx: &'a Context,
    cluster_ca: ClusterCa,
    node: &'a Node,
    phase: RotationPhase,
    pair: &'a Pair,
}

impl Work<'_> {
    async fn place(&self, all: &BTreeMap<String, NodeState>, seen: &NodeState) -> Result<()> {
        let (ctx, host) = (self.ctx, self.node.name.as_str());
        let bundle = self.bundle(all)?;
        if self.phase > RotationPhase::Trust && self.node.role.is_control_plane() {
            // kubeadm signs with the key next to the CA's certificate. The key is written first, so the new certificate
            // shows that both are in place.
            let args = [&*format!("{}/new.key", self.cluster_ca.dir()), self.cluster_ca.key()];
            ctx.script(host, Script::RotationPlaceKey, &args, SHORT, "put the CA's key into place").await?;
        }
        write(ctx, host, self.cluster_ca.cert(), &bundle, 0o644).await?;
        let left: BTreeMap<&String, &Leaf> = match self.phase {
            RotationPhase::Trust => BTreeMap::new(),
            _ => seen.leaves.iter().filter(|(_, l)| l.by.as_ref() != Some(&self.pair.new)).collect(),
        };
        let mut signed = self.signed(all, &left).await?;
        for path in seen.trusts.keys() {
            self.kubeconfig(path, &bundle, signed.remove(path.as_str()).as_deref()).await?;
        }
        for (path, cert) in signed {
            if path.ends_with(".pem") {
                give_to_kubelet(ctx, host, path, &cert).await?;
            } else {
                write(ctx, host, path, &cert, 0o644).await?;
            }
        }
        Ok(())
    }

    /// Issues new certificates for those in `left` with the new CA, and returns them by path. The key of the
    /// new CA is read only for this.
    async fn signed<'a>(
        &self,
        all: &BTreeMap<String, NodeState>,
        left: &BTreeMap<&'a String, &Leaf>,
    ) -> Result<BTreeMap<&'a str, String>> {
        if left.is_empty() {
            return Ok(BTreeMap::new());
        }
        let host = self.node.name.as_str();
        let held = held(&self.ctx.inventory, self.node)?;
        // This is checked before the key is read: a node gets only certificates that the inventory lists for it.
        let due = left.iter().map(|(path, leaf)| {
            let request = held.get(*path).filter(|r| r.authority == self.cluster_ca.authority());
            let request = request.ok_or_else(|| foreign(host, path, "the inventory names no such certificate"))?;
            if leaf.by.as_ref() != Some(&self.pair.old) {
                return Err(foreign(host, path, "neither CA of this rotation issued it"));
            }
            Ok((path.as_str(), request, &leaf.der))
        });
        let due = due.collect::<Result<Vec<_>>>()?;
        let Some(ca) = coming(self.ctx, self.cluster_ca, all).await? else {
            return Err(Error::failed("no control plane has the new CA").on(host));
        };
        let issue = |(path, request, old): (&'a str, &Request, &Vec<u8>)| {
            let issued = ca.reissue(request, old, self.ctx.inventory.certificates.validity_days);
            issued.map(|cert| (path, cert)).map_err(|e| {
                Error::refused(format!("failed to issue a certificate of the new CA for {path}")).on(host).source(e)
            })
        };
        due.into_iter().map(issue).collect()
    }

    /// The CAs that are trusted after the phase, in PEM.
    fn bundle(&self, all: &BTreeMap<String, NodeState>) -> Result<String> {
        let text = |digest| all.values().find_map(|s| s.authorities.get(digest)).cloned();
        let texts: Option<Vec<String>> = self.pair.bundle(self.phase).iter().map(text).collect();
        texts.map(|t| t.concat()).ok_or_else(|| Error::failed("the certificate of a CA is missing").on(&self.node.name))
    }

    async fn kubeconfig(&self, path: &str, bundle: &str, cert: Option<&str>) -> Result<()> {
        let mut input = STANDARD.encode(bundle) + "\n";
        if let Some(cert) = cert {
            input += &(STANDARD.encode(cert) + "\n");
        }
        write_kubeconfig(self.ctx, &self.node.name, path, input).await
    }
}

fn foreign(host: &str, path: &str, why: &str) -> Error {
    Error::refused(format!("{path} gets no certificate of the new CA: {why}")).on(host).hint(format!(
        "find out who put it there; `provision node remove {host}` and `provision apply` install the node again"
    ))
}
