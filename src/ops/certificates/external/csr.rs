//! Creates keys on the nodes, and fetches their certificate signing requests.

use std::path::PathBuf;

use async_trait::async_trait;

use crate::action::Action;
use crate::action::execute::Program;
use crate::cluster::facts::Facts;
use crate::cluster::state::Membership;
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::certificates::external::{collect, write_requests};
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site};
use crate::plan::{Plan, Step, key_steps};

/// `provision certs csr`
pub struct Csr {
    out: PathBuf,
}

/// The numbers of requests, and of the keys that are new.
#[derive(Debug)]
pub struct Requested {
    pub requests: usize,
    pub keys_made: usize,
}

impl Csr {
    /// The command that writes the requests to the directory `out`.
    pub fn new(inv: &Inventory, out: PathBuf) -> Result<Self> {
        refuse_ours(inv).map(|()| Self { out })
    }
}

#[async_trait(?Send)]
impl Operation for Csr {
    type Planned = ();
    type Done = Requested;

    fn command(&self) -> &'static str {
        "certs csr"
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("creates keys")
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect_fleet(inv, &inv.nodes(), Need::Needed).await
    }

    fn need(&self, _: &str) -> Need {
        Need::Needed
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        refuse_others(site.inv, site.facts)?;
        site.facts.hosts.iter().try_for_each(|(name, host)| Program::fits(name, &host.machine))?;
        Ok((Plan::of(&site.inv.cluster.name, key_steps(site.inv, site.facts)?), Some(())))
    }

    /// No component uses the new keys yet.
    fn question(&self, _: &Site<'_>, _: &Plan, (): &()) -> Option<String> {
        None
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<Requested> {
        let lacked = |step: &Step| match &step.action {
            Action::CreateKeys(keys) => run.site.facts.hosts.get(&step.host).map_or(0, |h| keys.missing(&h.keys)),
            _ => 0,
        };
        run.execute(plan).await?;
        let all = collect(&run.site.probes()).await?;
        write_requests(&self.out, run.site.inv, &all)?;
        Ok(Requested { requests: all.len(), keys_made: plan.steps.iter().map(lacked).sum() })
    }
}

/// Refuses clusters whose certificates kubeadm signs.
pub(super) fn refuse_ours(inv: &Inventory) -> Result<()> {
    if inv.certificates.is_external() {
        return Ok(());
    }
    Err(Error::refused("kubeadm signs the certificates of this cluster").hint(
        "for external CAs set [certificates] mode = \"external\" in the inventory, with ca, front_proxy_ca and etcd_ca",
    ))
}

/// Refuses hosts of other clusters, and members whose certificates kubeadm signed.
pub(super) fn refuse_others(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.nodes() {
        match facts.membership(inv, &node) {
            Membership::Foreign(why) => {
                return Err(Error::refused(why).on(node.name).hint("`provision status` shows more"));
            }
            Membership::Member if facts.hosts.get(&node.name).is_some_and(|h| h.keys.keys.is_empty()) => {
                return Err(Error::refused("the host is in a cluster whose certificates kubeadm signed; such a cluster cannot change to external CAs")
                    .on(node.name)
                    .hint("create a new cluster with external CAs, and move the workloads"));
            }
            _ => {}
        }
    }
    Ok(())
}
