//! Replaces a CA of the cluster.

use async_trait::async_trait;

use crate::action::rotation::execute::refuse_left_behind;
use crate::cluster::facts::{Contradiction, Facts, Mismatch, gather_settled};
use crate::cluster::rotation::{ClusterCa, continue_with, unfinished};
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::certificates::rotation::{Done, PlannedRotation, Wish, rotation};
use crate::ops::driver::operation::option;
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site};
use crate::plan::Plan;

/// `provision certs rotate-ca`
pub struct RotateCa(Wish);

impl RotateCa {
    /// Errors (`Refused`): the cluster has external CAs.
    pub fn new(inv: &Inventory, wish: Wish) -> Result<Self> {
        if inv.certificates.is_external() {
            return Err(Error::refused("the cluster has external CAs, whose rotation is not supported yet").hint(
                "for new certificates of the same CA run `provision certs csr`, then `provision certs install`",
            ));
        }

        Ok(Self(wish))
    }
}

#[async_trait(?Send)]
impl Operation for RotateCa {
    type Planned = PlannedRotation;
    type Done = Done;

    fn command(&self) -> &'static str {
        "certs rotate-ca"
    }

    fn arguments(&self) -> Vec<String> {
        vec![option("ca", &self.0.cluster_ca), option("until", &self.0.until), option("workloads", &self.0.workloads)]
    }

    fn consent(&self, inv: &Inventory) -> Consent {
        Consent::typed(&inv.cluster.name)
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect_fleet(inv, &inv.nodes(), Need::Needed).await
    }

    /// The command itself refuses the certificate of a worker with another name.
    fn accepts(&self, contradiction: &Contradiction) -> bool {
        contradiction.is_worker && matches!(contradiction.kind, Mismatch::Name | Mismatch::Leftover)
    }

    fn need(&self, _: &str) -> Need {
        Need::Needed
    }

    /// An interrupted rotation may have restarted the API server.
    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        let waits = |reason: &str| env.console.message(reason);
        gather_settled(inv, hosts, env.probing.concurrency, env.probing.patience, waits).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<PlannedRotation>)> {
        if site.has_rotated() {
            return Ok(site.unchanged());
        }
        refuse(site.inv, site.facts, self.0.cluster_ca)?;
        let Reading::Known(objects) = &site.facts.nodes else {
            return Err(Error::refused("no control plane lists the nodes of the cluster; nothing was changed")
                .hint("every node must trust the new CA: run the command again when `provision status` shows that the API answers"));
        };
        refuse_left_behind(site.inv, objects.iter(), self.0.cluster_ca, self.0.until)?;
        let rotation = rotation(&site.probes(), site.facts, self.0).await?;
        Ok((rotation.plan.clone(), Some(rotation)))
    }

    fn question(&self, site: &Site<'_>, plan: &Plan, _: &PlannedRotation) -> Option<String> {
        let begun = site.facts.hosts.values().any(|h| h.state.rotation.is_some());
        let does = if begun { "continues to rotate" } else { "starts to rotate" };
        Some(format!(
            "This {does} the {} CA of cluster {}: control planes and kubelets restart one after the other, three times. \
             Run `provision etcd snapshot` first. Existing kubeconfigs stop working at the switch: `--until trust` stops \
             before it.",
            self.0.cluster_ca.name(),
            plan.cluster
        ))
    }

    fn may_pause(&self) -> bool {
        true
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, rotation: PlannedRotation) -> Result<Done> {
        let executed = run.execute_marked(run.context(run.site.inv), plan, 1).await;
        rotation.done(&run.site.probes(), executed).await
    }
}

/// Refuses the rotation when a host is not a node of this cluster, or when the rotation of another CA has not ended.
fn refuse(inv: &Inventory, facts: &Facts, cluster_ca: ClusterCa) -> Result<()> {
    for node in inv.nodes() {
        let state = facts.hosts.get(&node.name).map(|h| &h.state);
        if state.and_then(|s| s.claim.as_ref()) != Some(&inv.cluster.name) || !state.is_some_and(|s| s.kubelet_conf) {
            return Err(Error::refused(format!("the host is not a node of cluster {}", inv.cluster.name))
                .on(node.name)
                .hint("every node must trust the new CA: run `provision apply`, or remove it from the inventory"));
        }
        if let Some(other) = state.and_then(|s| s.rotation.as_deref()).filter(|r| *r != cluster_ca.name()) {
            return Err(Error::refused(unfinished(other))
                .on(node.name)
                .hint(format!("continue it with `{}`", continue_with(other))));
        }
    }
    Ok(())
}
