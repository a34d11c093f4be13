//! Defragments the members of etcd, and ends the alarm of a full quota.

use async_trait::async_trait;
use serde::Serialize;

use super::quorum::refuse_foreign;
use crate::action::Action;
use crate::cluster::state::etcd::space::{Alarm, EtcdSpace, client_url, member_hosts};
use crate::core::error::{Error, Result};
use crate::inventory::Inventory;
use crate::ops::driver::exercise::refuse_restoring;
use crate::ops::{Consent, Env, Hosts, Operation, Run, Site};
use crate::plan::{Plan, defrag_plan};

const STATUS: &str = "repair it first: `provision status` shows the state of each host";

/// `provision etcd defrag`
pub struct Defrag(());

/// The result of a defragmentation.
#[derive(Debug, Serialize)]
pub struct Defragmented {
    pub members: Vec<MemberSizes>,
    /// Whether etcd had the alarm NOSPACE.
    pub disarmed: bool,
}

/// The size of a member's database.
#[derive(Debug, Serialize)]
pub struct MemberSizes {
    pub host: String,
    pub before_bytes: Option<u64>,
    /// `None` when the member did not report it.
    pub after_bytes: Option<u64>,
}

impl Defrag {
    /// Errors (`Refused`): provision did not build the etcd of the cluster.
    pub fn new(inv: &Inventory) -> Result<Self> {
        refuse_foreign(inv).map(|()| Self(()))
    }
}

#[async_trait(?Send)]
impl Operation for Defrag {
    /// The plan for the current leader, and the state before it.
    type Planned = (Plan, EtcdSpace);
    type Done = Defragmented;

    fn command(&self) -> &'static str {
        "etcd defrag"
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent { always: true, ..Consent::yes("pauses members of etcd") }
    }

    /// The leases on the control planes exclude other operators also while the API cannot store the Lease object.
    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        let mut hosts = env.connect(&member_hosts(inv)).await?;
        let mut planes = inv.control_planes();
        planes.retain(|node| !hosts.contains_key(&node.name));
        let (planes, errors) = env.connect_some(&planes).await;
        errors.iter().for_each(|error| env.warn(error.in_short()));
        hosts.extend(planes);
        Ok(hosts)
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Self::Planned>)> {
        let Site { inv, facts, .. } = *site;
        refuse_restoring(facts)?;
        for node in member_hosts(inv) {
            if !facts.is_claimed(inv, &node.name) {
                let message = format!("the host is not part of cluster {}; nothing was changed", inv.cluster.name);
                return Err(Error::refused(message).on(node.name).hint(STATUS));
            }
        }
        let space = read(site).await?;
        let (leader, is_full) = (leader(inv, &space)?, space.alarms.contains(&Alarm::Nospace));
        // An election does not make a saved plan stale: its steps run in the order for the current leader.
        let mut saved = site.saved.iter().flat_map(|plan| &plan.steps);
        let then = saved.rfind(|step| matches!(step.action, Action::DefragmentEtcd(_))).map(|step| &step.host);
        if then.is_some_and(|then| *then != leader) {
            site.env.console.message(&format!("{leader} is the leader of etcd now, so it comes last"));
        }
        let shown = defrag_plan(inv, then.unwrap_or(&leader), is_full);
        Ok((shown, Some((defrag_plan(inv, &leader, is_full), space))))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &Self::Planned) -> Option<String> {
        Some(format!("Defragment the etcd of cluster {} in these steps?", plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, _: &Plan, (plan, before): Self::Planned) -> Result<Defragmented> {
        run.execute(&plan).await?;
        let after = read(run.site).await.unwrap_or_default();
        let members = member_hosts(run.site.inv).into_iter().map(|node| {
            let [before_bytes, after_bytes] =
                [&before, &after].map(|space| space.members.get(&client_url(&node)).map(|member| member.size));
            MemberSizes { host: node.name, before_bytes, after_bytes }
        });
        Ok(Defragmented { members: members.collect(), disarmed: !before.alarms.is_empty() })
    }
}

/// The state of all members, as the host of the first one reads it.
async fn read(site: &Site<'_>) -> Result<EtcdSpace> {
    let members = member_hosts(site.inv);
    let first = members.first().ok_or_else(|| Error::invalid("the inventory has no member of etcd"))?;
    let urls: Vec<String> = members.iter().map(client_url).collect();
    EtcdSpace::read(&site.probes().probe(&first.name, EtcdSpace::probe(&urls)).await?).map_err(|e| e.on(&first.name))
}

/// The host of the leader.
///
/// Errors (`Refused`): etcd is not healthy apart from its quota, or has other members than the inventory.
fn leader(inv: &Inventory, space: &EtcdSpace) -> Result<String> {
    if let Some(alarm) = space.alarms.iter().find(|alarm| **alarm != Alarm::Nospace) {
        return Err(Error::refused(format!("etcd has the alarm {}; nothing was changed", alarm.name())).hint(
            "a defragmentation does not repair data: replace the member that `etcdctl alarm list` names, or restore a backup with `provision etcd restore`",
        ));
    }
    let members = member_hosts(inv);
    if let Some((node, fault)) = members.iter().find_map(|node| Some((node, space.fault(&client_url(node))?))) {
        let message = format!("the member of etcd {fault}, and the quorum needs it; nothing was changed");
        return Err(Error::refused(message).on(&node.name).hint(STATUS));
    }
    let leads = |node: &_| space.members.get(&client_url(node)).is_some_and(|member| member.id == member.leader);
    if space.ids != Some(space.members.values().map(|member| member.id).collect()) {
        return Err(Error::refused("the members of etcd are not those of the inventory; nothing was changed")
            .hint("end the change of members first: `provision plan` shows what is left"));
    }
    let found = members.into_iter().find(leads).map(|node| node.name);
    found.ok_or_else(|| Error::refused("etcd is electing a leader; nothing was changed").hint("run the command again"))
}
