//! Removes nodes from the cluster, and replaces them.

use std::sync::Arc;

use async_trait::async_trait;
use serde::Serialize;

use super::reset::{refuse_foreign, refuse_host_links, refuse_skipped};
use crate::cluster::facts::{ClusterState, Contradiction, Finding, Mismatch, cluster_state, preflight};
use crate::cluster::kubeadm::Member;
use crate::cluster::state::plain_version;
use crate::core::PhaseId;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::inventory::{Inventory, Node};
use crate::ops::driver::quorum::refuse_during_repair;
use crate::ops::pending::{ApiServers, TURNS_OF_WORKERS, upgrade_warning};
use crate::ops::survey::assembled;
use crate::ops::{Consent, Content, Env, Hosts, Need, Operation, Progress, Run, Site, refuse};
use crate::plan::{
    Order, Plan, Stage, Step, api_unreachable, beyond, desired, has_joined, keeping_network, may_replace, order,
    questions, removal, without,
};

/// `provision node remove`, and with `joins` `provision node replace`.
pub struct Leave {
    names: Vec<String>,
    /// The host that replaces the node.
    joins: Option<String>,
    /// The inventory without the nodes that leave.
    rest: Inventory,
    bundle: Arc<dyn Content>,
}

/// The stages of the command.
pub struct Stages {
    first: Vec<Stage>,
    /// Whether the new node joins in these stages. The old one then leaves in others.
    joins_first: bool,
    /// The phases that are left to `apply`.
    pending: Vec<PhaseId>,
}

/// What happened to the host of a removed node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    Reset,
    Unreachable,
    NotInInventory,
}

impl Leave {
    /// `bundle` opens the bundle.
    ///
    /// Errors (`Refused`): the other hosts could not replace what only these nodes do.
    pub fn new(
        inv: &Inventory,
        names: &[String],
        joins: Option<&str>,
        bundle: impl FnOnce() -> Result<Arc<dyn Content>>,
    ) -> Result<Self> {
        let once = names.iter().enumerate().filter(|(at, name)| !names[..*at].contains(name));
        let names: Vec<String> = once.map(|(_, name)| name.clone()).collect();
        Ok(Self { rest: without(inv, &names)?, names, joins: joins.map(str::to_owned), bundle: bundle()? })
    }

    /// The inventory without the nodes that leave, and with the hosts that `inv` skips.
    fn rest(&self, inv: &Inventory) -> Inventory {
        let mut rest = self.rest.clone();
        rest.selection.copy_skipped(&inv.selection);
        rest
    }

    fn nodes(&self, inv: &Inventory) -> Vec<Node> {
        inv.nodes().into_iter().filter(|node| self.names.contains(&node.name)).collect()
    }

    /// The state of the cluster, from the control planes that remain after the command. With `or_leaving`, from one that
    /// leaves when it is the only one.
    ///
    /// Errors (`Refused`): none of them answers.
    async fn state(&self, site: &Site<'_>, or_leaving: bool) -> Result<ClusterState> {
        let through = |inv| cluster_state(inv, site.hosts, &self.names, site.env.probing.concurrency);
        if let Some(state) = through(&self.rest).await? {
            return Ok(state);
        }
        match through(site.inv).await? {
            Some(state) if or_leaving => Ok(state),
            state => Err(api_unreachable(state.is_some())),
        }
    }

    /// The stages in which the nodes leave. A node that an earlier run has removed has none.
    ///
    /// Errors (`Refused`): etcd would lose its quorum.
    fn removal(&self, site: &Site<'_>, state: &ClusterState) -> Result<Vec<Stage>> {
        let may_be_gone = self.joins.is_some() || site.progress != Progress::New;
        let mut names = self.names.clone();
        names.retain(|name| !may_be_gone || state.knows(site.inv, name));
        removal(site.inv, state, &names)
    }

    /// The phases that do not depend on the list of nodes. An upgrade is one of them once it has begun, but a host joins
    /// only API servers of its own version.
    fn pending(&self, site: &Site<'_>, state: &ClusterState) -> Vec<PhaseId> {
        let servers = ApiServers::of(&self.rest, site.facts);
        let is_half_done = servers == ApiServers::PartlyUpgraded && self.joins.is_none();
        let is_plane = |name: &String| {
            state.has_control_plane(name)
                || site.inv.hosts.iter().any(|host| host.name == *name && !site.inv.may_skip(name))
        };
        let are_workers = self.joins.is_none() && !self.names.iter().any(is_plane);

        let mut phases = vec![PhaseId::Addons];
        if is_half_done || servers == ApiServers::AtVersion {
            phases.extend(TURNS_OF_WORKERS);
        }
        if is_half_done || are_workers {
            phases.extend([PhaseId::Dns, PhaseId::SettingsControlPlane]);
        }
        phases
    }

    /// The hint for an upgrade that this command cannot leave pending. `apply` refuses it too while a node is broken.
    fn way_around_upgrade(&self, servers: ApiServers) -> Option<String> {
        match (servers, &self.joins) {
            (ApiServers::Unchanged, _) => {
                Some("run this command with the inventory and the bundle of the version that the cluster runs".into())
            }
            (ApiServers::PartlyUpgraded, Some(new)) => Some(format!(
                "run `provision node remove {}` with an inventory without {new}, then list {new} and run `provision apply`",
                self.names.join(" ")
            )),
            _ => None,
        }
    }

    /// The steps that make the other hosts match the inventory `stay`, as far as they are known before any change.
    ///
    /// Errors (`Refused`): a check of these hosts fails, or the inventory has another new host or an upgrade that cannot wait.
    async fn foresee(&self, site: &Site<'_>, stay: &Inventory) -> Result<Plan> {
        let hosts = site.hosts;
        let mut facts = site.env.gather(stay, hosts).await?;
        // These members are removed before the steps run.
        if let (Reading::Known(members), false) = (&mut facts.etcd, stay.etcd_nodes().is_empty()) {
            members.retain(|member| !self.names.contains(&member.name) || stay.etcd.runs_on(&member.name));
        }
        // Findings about the nodes that leave do not matter.
        let about = |f: &Finding| !self.names.contains(&f.host);
        refuse(&preflight(stay, &facts).into_iter().filter(about).collect::<Vec<_>>())?;
        let way_out = self.way_around_upgrade(ApiServers::of(stay, &facts));
        let wanted =
            desired(stay, self.bundle.manifest(), &facts).map_err(|e| way_out.into_iter().fold(e, Error::hint))?;
        let (steps, _) = assembled(&wanted, &questions(&wanted), hosts, &facts, site.env.probing).await?;
        beyond(&steps, self.joins.as_deref())?;
        Ok(Plan::of(&stay.cluster.name, steps))
    }

    /// The stages until the new node has joined, and those that probably follow.
    fn join_first(&self, site: &Site<'_>, mut state: ClusterState, first: [Stage; 2]) -> Result<[Vec<Stage>; 2]> {
        let new =
            site.inv.hosts.iter().find(|host| Some(&host.name) == self.joins.as_ref() && site.inv.has_member_on(host));
        if let Some((new, members)) = new.cloned().zip(state.members.as_mut()) {
            members.0.retain(|member| member.name != new.name && member.host != new.address.to_string());
            members.0.push(Member {
                id: 0,
                name: new.name.to_string(),
                host: new.address.to_string(),
                voter: true,
                healthy: true,
            });
        }
        Ok([first.into(), self.removal(site, &state)?])
    }

    async fn carry_out(&self, run: &Run<'_>, stages: Vec<Stage>, pending: &[PhaseId]) -> Result<()> {
        let inv = run.site.inv;
        let mut stages = stages.into_iter().peekable();
        while let Some(stage) = stages.next() {
            match stage {
                Stage::Steps(steps) if steps.is_empty() => {}
                Stage::Steps(steps) => run.execute(&Plan::of(&inv.cluster.name, steps)).await?,
                Stage::Settle { without: gone } => {
                    let mut rest = without(inv, &gone)?;
                    rest.selection.leave_pending(pending.iter().copied());
                    let plan = run.survey(&rest).await?;
                    beyond(&plan.steps, self.joins.as_deref())?;
                    // Only the last stage finds all these nodes reset.
                    let plan = if stages.peek().is_some() { keeping_network(&plan) } else { plan };
                    run.execute_later(&rest, &plan).await?;
                }
            }
        }
        Ok(())
    }
}

/// The warnings about the changes of the inventory `stay` that the command does not make. `all` has them.
fn pending_warnings(site: &Site<'_>, stay: &Inventory, all: &Plan) -> Result<Vec<String>> {
    let nodes = site.facts.nodes.require()?.iter().filter(|node| stay.hosts.iter().any(|host| host.name == node.name));
    let behind = nodes.filter(|node| plain_version(&node.kubelet_version) != stay.version_name());
    let has = |phase| {
        stay.selection.is_pending(phase) && all.steps.iter().any(|step| step.phase == phase && !step.action.is_upload())
    };

    let warnings = [
        upgrade_warning(stay, behind.map(|node| node.name.as_str())),
        has(PhaseId::Addons)
            .then(|| "charts and manifests stay as they are; only `provision apply` changes them".into()),
        [PhaseId::Dns, PhaseId::SettingsControlPlane, PhaseId::SettingsWorker]
            .into_iter()
            .any(has)
            .then(|| "changed settings stay pending until `provision apply`".into()),
    ];
    Ok(warnings.into_iter().flatten().collect())
}

#[async_trait(?Send)]
impl Operation for Leave {
    type Planned = Stages;
    type Done = Vec<(String, Fate)>;

    fn command(&self) -> &'static str {
        if self.joins.is_some() { "node replace" } else { "node remove" }
    }

    fn arguments(&self) -> Vec<String> {
        self.names.iter().chain(&self.joins).cloned().collect()
    }

    fn bundle(&self) -> Option<Arc<dyn Content>> {
        Some(Arc::clone(&self.bundle))
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::typed(self.names.join(","))
    }

    /// A host that leaves may be unreachable.
    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        let mut hosts = env.connect_fleet(inv, &self.rest(inv).machines(), Need::Needed).await.map_err(|e| {
            e.hint("the other hosts must answer; remove those that are lost for good in one `provision node remove`")
        })?;
        let (answering, errors) = env.connect_some(&self.nodes(inv)).await;
        errors.iter().for_each(|error| env.warn(format!("{}; provision treats the host as lost", error.in_short())));
        hosts.extend(answering);
        Ok(hosts)
    }

    fn need(&self, worker: &str) -> Need {
        if self.names.iter().any(|name| name == worker) { Need::Untouched } else { Need::Needed }
    }

    fn accepts(&self, contradiction: &Contradiction) -> bool {
        matches!(contradiction.kind, Mismatch::Role | Mismatch::Address)
            && self.names.contains(&contradiction.finding.host)
    }

    fn leaving(&self) -> &[String] {
        &self.names
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Stages>)> {
        let inv = site.inv;
        let serves = |name: &&String| match &site.facts.nodes {
            Reading::Known(nodes) => nodes.named(name).is_some_and(|object| object.ready),
            Reading::Unknown(_) => true,
        };
        refuse_skipped(inv, self.names.iter().filter(serves).chain(&self.joins))?;
        refuse_foreign(inv, site.facts, &self.nodes(inv))?;
        refuse_host_links(inv, site.facts, &self.nodes(inv))?;
        let state = self.state(site, self.joins.is_some()).await?;
        let pending = self.pending(site, &state);
        let replaced = self.names.first().zip(self.joins.as_ref());
        let order = replaced.map(|(old, new)| may_replace(inv, &state, old, new).map(|()| order(inv, &state, old)));
        let (mut stay, [first, then]) = match order.transpose()? {
            Some(Order::JoinFirst { without: gone, first }) => {
                let stay = without(inv, &gone)?;
                (stay, self.join_first(site, state, [Stage::Steps(first), Stage::Settle { without: gone }])?)
            }
            _ => {
                let by_the_rest = self.rest.hosts.iter().any(|host| host.name == state.api_host);
                let state = by_the_rest.then_some(state).ok_or_else(|| api_unreachable(true))?;
                (self.rest(inv), [self.removal(site, &state)?, Vec::new()])
            }
        };
        self.names.iter().try_for_each(|name| refuse_during_repair(site, name))?;

        stay.selection.leave_pending(pending.iter().copied());
        let foreseen = self.foresee(site, &stay).await?;
        let mut plan = Plan { later: foreseen.without_pending(&stay).steps, ..Plan::of(&inv.cluster.name, Vec::new()) };
        for stage in first.iter().chain(&then) {
            if let Stage::Steps(steps) = stage {
                let new: Vec<Step> =
                    steps.iter().filter(|s| plan.steps.iter().all(|p| p.id != s.id)).cloned().collect();
                plan.steps.extend(new);
            }
        }
        let names = self.names.join(", ");
        plan.warnings.push(format!("all other hosts are then changed to match the inventory without {names}"));
        plan.warnings.extend(self.joins.iter().map(|new| match then.is_empty() {
            true => format!("{new} joins the cluster in place of {names}"),
            false => format!("{new} joins the cluster first, and {names} leaves once {new} is healthy"),
        }));
        plan.warnings.extend(pending_warnings(site, &stay, &foreseen)?);
        plan.joins_first = !then.is_empty();
        Ok((plan, Some(Stages { first, joins_first: !then.is_empty(), pending })))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &Stages) -> Option<String> {
        Some(format!("{} will leave cluster {} in the steps above.", self.names.join(", "), plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, _: &Plan, stages: Stages) -> Result<Self::Done> {
        let site = run.site;
        self.carry_out(run, stages.first, &stages.pending).await?;
        if let Some((old, new)) = self.names.first().zip(self.joins.as_ref()).filter(|_| stages.joins_first) {
            let state = self.state(site, false).await?;
            has_joined(site.inv, &state, old, new)?;
            self.carry_out(run, self.removal(site, &state)?, &stages.pending).await?;
        }
        let fate = |name: &String| match (site.inv.hosts.iter().any(|h| h.name == *name), site.hosts.contains_key(name))
        {
            (true, true) => Fate::Reset,
            (true, false) => Fate::Unreachable,
            _ => Fate::NotInInventory,
        };
        Ok(self.names.iter().map(|name| (name.clone(), fate(name))).collect())
    }
}
