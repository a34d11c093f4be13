//! Installs the certificates that external CAs signed.

pub(super) mod plan;

use std::path::PathBuf;

use async_trait::async_trait;

use super::csr::{refuse_others, refuse_ours};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::kubeadm::Expired;
use crate::cluster::state::Membership;
use crate::core::error::{Error, Result};
use crate::inventory::{Inventory, Node};
use crate::ops::certificates::external::{Installed, install};
use crate::ops::certificates::renewal::placement;
use crate::ops::{Consent, Env, Hosts, Operation, Run, Site};
use crate::plan::Plan;

/// `provision certs install`. Its result is the certificates of each host, and whether they are in use.
pub struct Install {
    from: PathBuf,
    chosen: Vec<Node>,
}

impl Install {
    /// The command for the nodes that have a directory in `from`.
    pub fn new(inv: &Inventory, from: PathBuf) -> Result<Self> {
        refuse_ours(inv)?;
        let chosen: Vec<Node> = inv.nodes().into_iter().filter(|n| from.join(&n.name).is_dir()).collect();
        if chosen.is_empty() {
            return Err(Error::invalid(format!("there is no directory of a node in {}", from.display())).hint(
                "create it with `provision certs csr --out DIR`, and put the certificates next to the requests",
            ));
        }

        Ok(Self { from, chosen })
    }
}

#[async_trait(?Send)]
impl Operation for Install {
    type Planned = (Vec<Installed>, bool);
    type Done = Self::Planned;

    fn command(&self) -> &'static str {
        "certs install"
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("restarts control planes")
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        let others = inv.control_planes().into_iter().filter(|n| self.chosen.iter().all(|c| c.name != n.name));
        env.connect(&self.chosen.iter().cloned().chain(others).collect::<Vec<_>>()).await
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Self::Planned>)> {
        let (Site { inv, facts, .. }, ctx, now) = (site, site.probes(), site.env.now().timestamp());
        refuse_others(inv, facts)?;
        let living = living(inv, facts, &self.chosen)?;
        let (mut steps, done) = install(&ctx, &self.chosen, &self.from, now).await?;
        if living {
            let given: Vec<Node> = self.chosen.iter().filter(|n| is_member(inv, facts, n)).cloned().collect();
            steps = placement(&ctx, &given, now, steps).await?;
        }
        Ok((Plan::of(&inv.cluster.name, steps), Some((done, living))))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (_, living): &Self::Planned) -> Option<String> {
        living.then(|| format!("Install the certificates of cluster {} in these steps?", plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, planned: Self::Planned) -> Result<Self::Done> {
        run.execute(plan).await.map(|()| planned)
    }
}

/// Whether the node is in the cluster. This is also true when the API does not answer because certificates expired,
/// even if an interrupted run has already installed new ones.
fn is_member(inv: &Inventory, facts: &Facts, node: &Node) -> bool {
    let is_why = |h: &HostFacts| h.state.renewing || h.expired().iter().any(Expired::stops_the_node);
    match facts.membership(inv, node) {
        Membership::Member => true,
        Membership::Down(_) => inv.control_planes().iter().any(|n| facts.hosts.get(&n.name).is_some_and(is_why)),
        _ => false,
    }
}

/// Whether some of the chosen nodes are members of a running cluster, which then gets the certificates node by node.
///
/// Errors (`Refused`): a control plane is not a member of the cluster.
fn living(inv: &Inventory, facts: &Facts, chosen: &[Node]) -> Result<bool> {
    let member = |n: &Node| is_member(inv, facts, n);
    // All chosen nodes are new. `apply` joins them, and the cluster does not change now.
    if !chosen.iter().any(member) {
        return Ok(false);
    }
    let planes = inv.control_planes();
    match planes.iter().find(|n| !member(n)) {
        None => Ok(true),
        Some(out) => Err(Error::refused("the host is not a member of the cluster, and a running cluster gets new certificates only when all control planes are healthy")
            .on(&out.name)
            .hint("to install certificates on new nodes only, remove the directories of the others from DIR; `provision status` shows more")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::state::NodeState;
    use crate::inventory::parse;

    #[test]
    fn control_planes_with_an_interrupted_renewal_are_members_without_an_api() -> Result<()> {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.34.2\"\n[endpoint]\nmode = \"first-node\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
        let inv = parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let facts = |renewing: bool| {
            let state = NodeState {
                kubelet_conf: true,
                claim: Some("t".into()),
                joined: true,
                renewing,
                ..NodeState::default()
            };
            let host = HostFacts { state, ..HostFacts::default() };
            Facts::without_cluster([("cp1".to_owned(), host)].into())
        };
        assert!(living(&inv, &facts(true), &inv.nodes())?);
        assert!(!living(&inv, &facts(false), &inv.nodes())?, "the API does not answer for another reason");
        Ok(())
    }
}
