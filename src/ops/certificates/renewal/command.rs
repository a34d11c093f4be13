//! Renews the certificates that kubeadm signed.

use async_trait::async_trait;

use crate::cluster::facts::{Contradiction, Facts, Mismatch};
use crate::cluster::rotation::{continue_with, unfinished};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::certificates::renewal::{PlannedRenewal, Renewed, renewal};
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site};
use crate::plan::{Plan, with_how_to_sign};

/// `provision certs renew`
pub struct Renew(());

impl Renew {
    /// Errors (`Refused`): the cluster has external CAs.
    pub fn new(inv: &Inventory) -> Result<Self> {
        if inv.certificates.is_external() {
            return Err(with_how_to_sign(Error::refused(
                "the cluster has external CAs, so provision cannot renew its certificates; nothing was changed",
            )));
        }

        Ok(Self(()))
    }
}

#[async_trait(?Send)]
impl Operation for Renew {
    type Planned = PlannedRenewal;
    type Done = Renewed;

    fn command(&self) -> &'static str {
        "certs renew"
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent { always: true, ..Consent::yes("restarts control planes") }
    }

    fn runs_during_takeover(&self) -> bool {
        true
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        let mut hosts = env.connect(&inv.control_planes()).await.map_err(|e| {
            e.hint(
                "remove a control plane that is lost for good from the inventory: workers then get their certificates, and `provision node remove NAME` removes it from the cluster",
            )
        })?;
        let (workers, unreached) = env.connect_some(&inv.workers()).await;
        unreached.iter().for_each(|e| env.warn(format!("{}; its kubelet's certificate is not checked", e.in_short())));
        hosts.extend(workers);
        Ok(hosts)
    }

    /// The command itself refuses the certificate of a worker with another name, and renews the others.
    fn accepts(&self, contradiction: &Contradiction) -> bool {
        contradiction.is_worker && matches!(contradiction.kind, Mismatch::Name | Mismatch::Leftover)
    }

    fn need(&self, _: &str) -> Need {
        Need::Optional
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<PlannedRenewal>)> {
        refuse(site.inv, site.facts)?;
        let renewal = renewal(&site.probes(), site.facts).await?;
        Ok((renewal.plan.clone(), Some(renewal)))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &PlannedRenewal) -> Option<String> {
        Some(format!("Renew the certificates of cluster {} in these steps?", plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, renewal: PlannedRenewal) -> Result<Renewed> {
        renewal.done(run.execute(plan).await)
    }
}

/// Refuses hosts that are not control planes of this cluster, and a cluster with an unfinished rotation of a CA.
fn refuse(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.control_planes() {
        if facts.hosts.get(&node.name).and_then(|h| h.state.claim.as_ref()) != Some(&inv.cluster.name) {
            return Err(Error::refused(format!("the host is not a control plane of cluster {}", inv.cluster.name))
                .on(node.name)
                .hint("`provision status` shows its state"));
        }
    }
    match facts.hosts.values().find_map(|h| h.state.rotation.as_deref()) {
        None => Ok(()),
        Some(name) => {
            Err(Error::refused(unfinished(name))
                .hint(format!("continue it with `{}`, then renew", continue_with(name))))
        }
    }
}
