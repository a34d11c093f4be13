//! Stops a cluster, so that its hosts can lose their power.

use async_trait::async_trait;

use super::hosts::{connect, done, installed};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::driver::exercise::refuse_restoring;
use crate::ops::earlier_change::refuse_earlier_change;
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site};
use crate::plan::{Plan, Stopping, stop_steps};

/// `provision cluster stop`
pub struct Stop(pub Stopping);

#[async_trait(?Send)]
impl Operation for Stop {
    type Planned = ();
    type Done = ();

    fn command(&self) -> &'static str {
        "cluster stop"
    }

    fn arguments(&self) -> Vec<String> {
        let Stopping { snapshot, grace_s, power_off } = self.0;
        let flags = [(!snapshot).then_some("--skip-snapshot"), power_off.then_some("--power-off")];
        flags.into_iter().flatten().map(str::to_owned).chain([format!("--max-grace {grace_s}")]).collect()
    }

    fn consent(&self, inv: &Inventory) -> Consent {
        Consent::typed(&inv.cluster.name)
    }

    fn runs_while_stopped(&self) -> bool {
        true
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        connect(env, inv).await
    }

    fn need(&self, _: &str) -> Need {
        Need::Needed
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        let Site { inv, facts, .. } = *site;
        refuse_restoring(facts)?;
        let (installed, first, mut warnings) = installed(site)?;
        if let Some((name, _)) = facts.hosts.iter().find(|(_, h)| h.state.upgrading || h.state.running.is_some()) {
            return Err(Error::refused("kubeadm runs on the host; nothing was changed")
                .on(name)
                .hint("run `provision apply` to its end, then run this command again"));
        }
        if self.0.power_off {
            refuse_earlier_change(site, installed.nodes().map(|node| &node.name)).await?;
        }
        // The mark is written after the snapshot.
        let continues = facts.stopped(inv).is_some();
        let snapshot = self.0.snapshot && !continues && inv.etcd.is_ours();
        if snapshot && !facts.etcd.is_known() {
            return Err(Error::refused("etcd does not answer, so no snapshot can be taken; nothing was changed")
                .hint("repair it first (see `provision status`), or pass --skip-snapshot"));
        }
        if !inv.etcd.is_ours() {
            warnings.push("provision did not build etcd, so it takes no snapshot and does not stop etcd".into());
        }
        let api_host = facts.api_host.as_ref().unwrap_or(&first);
        let steps = stop_steps(inv, &installed, api_host, Stopping { snapshot, ..self.0 });
        if continues && done(site, steps.iter()).await?.len() == steps.len() {
            return Ok(site.unchanged());
        }
        Ok((Plan { warnings, ..Plan::of(&inv.cluster.name, steps) }, Some(())))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (): &()) -> Option<String> {
        let power = if self.0.power_off { ", and powers its hosts off" } else { "" };
        Some(format!("This stops all workloads and the API of cluster {}{power}.", plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<()> {
        run.execute(plan).await.map_err(|e| e.hint("`provision cluster start` starts what has stopped"))
    }
}
