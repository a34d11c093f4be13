//! Starts a cluster that was stopped, also after its certificates have expired.

use async_trait::async_trait;

use super::hosts::{connect, done, no_control_plane, unchanged};
use crate::action::{Action, PowerOff};
use crate::cluster::facts::{Facts, HostFacts};
use crate::cluster::kubeadm::Expired;
use crate::cluster::rotation::{continue_with, unfinished};
use crate::cluster::state::etcd::space::member_hosts;
use crate::core::PhaseId;
use crate::core::error::{Error, Kind, Result};
use crate::inventory::{Inventory, Node};
use crate::ops::certificates::renewal::{PlannedRenewal, of_workers, renewal};
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site};
use crate::plan::{Installed, Plan, Step, node_checks, start_steps, with_how_to_sign};

/// With a clock that differs more from the operator's, in milliseconds, a host gets and signs no certificate.
const WRONG_CLOCK_MS: u64 = 3_600_000;

/// `provision cluster start`
pub struct Start;

/// The result of a start.
#[derive(Debug)]
pub struct Started {
    /// The hosts whose certificates had expired.
    pub renewed: Vec<String>,
}

/// What a start does about expired certificates.
pub struct Expiry {
    hosts: Vec<String>,
    /// The renewal of all hosts, when control planes need one. An error is the reason why there is none.
    renewal: Result<Option<PlannedRenewal>>,
}

#[async_trait(?Send)]
impl Operation for Start {
    type Planned = Expiry;
    type Done = Started;

    fn command(&self) -> &'static str {
        "cluster start"
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("starts the cluster")
    }

    fn runs_during_takeover(&self) -> bool {
        true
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

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Expiry>)> {
        let Site { inv, facts, .. } = *site;
        let installed = Installed::of(inv, facts);
        // Without a control plane, the marks on other hosts would still refuse every repair.
        if installed.planes.is_empty() && installed.units.is_empty() && installed.only_marked.is_empty() {
            return Err(no_control_plane(inv));
        }
        let mut warnings = unchanged(site, &installed);
        refuse_powering_off(site).await?;
        let hosts: Vec<String> = installed.nodes().filter(|n| is_due(facts, n)).map(|n| n.name.clone()).collect();
        // The services start in any case, so that the commands that repair the cause are not refused.
        let (steps, renewal) = match renewal_of(site, &installed, &hosts).await {
            Ok((steps, renewal)) => (Some(steps), Ok(renewal)),
            Err(error) if error.kind() == Kind::Unreachable => return Err(error),
            Err(error) => (None, Err(error)),
        };
        match &renewal {
            Ok(renewal) => warnings.extend(renewal.iter().flat_map(|r| r.plan.warnings.clone())),
            Err(error) => warnings.push(format!("the cluster will not be complete: {}", error.in_short())),
        }
        let all = Plan { warnings, ..Plan::of(&inv.cluster.name, start_steps(inv, facts, &installed, steps)) };
        let starts =
            |step: &Step| matches!(step.phase, PhaseId::Start | PhaseId::StartWorker) && step.action.is_change();
        let answers = facts.api_host.is_some() && hosts.is_empty();
        let done = done(site, all.steps.iter().filter(|step| answers || starts(step))).await?;
        if done.len() == all.steps.len() && renewal.is_ok() {
            return Ok(site.unchanged());
        }
        Ok((all.only(|step| !(starts(step) && done.contains(&step.id))), Some(Expiry { hosts, renewal })))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &Expiry) -> Option<String> {
        Some(format!("Start cluster {} in these steps?", plan.cluster))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, expiry: Expiry) -> Result<Started> {
        let Site { env, inv, hosts, .. } = *run.site;
        let executed = run.execute(plan).await;
        match expiry.renewal {
            Ok(Some(renewal)) => renewal.done(executed).map(drop),
            Ok(None) => executed,
            Err(error) => executed.and(Err(error.hint("the services are started; then run this command again"))),
        }?;
        let checks = node_checks(inv, &env.gather(inv, hosts).await?);
        run.execute(&Plan::of(&plan.cluster, checks)).await?;
        Ok(Started { renewed: expiry.hosts })
    }
}

/// Errors (`Refused`): a host is about to power off.
async fn refuse_powering_off(site: &Site<'_>) -> Result<()> {
    let power = |name: &String| Step::new(PhaseId::Stop, name, "power", Action::PowerOff(PowerOff {}), "");
    let steps: Vec<Step> = site.hosts.keys().map(power).collect();
    let pending = done(site, steps.iter()).await?;
    steps.iter().find(|step| pending.contains(&step.id)).map_or(Ok(()), |step| {
        Err(Error::refused("the host is about to power off; nothing was changed")
            .on(&step.host)
            .hint("wait until it is off, power it on, and run this command again"))
    })
}

/// Whether the node needs a renewal, or the end of one.
fn is_due(facts: &Facts, node: &Node) -> bool {
    let counts = |expired: &Expired| node.role.is_control_plane() || expired.is_of_kubelet();
    facts.hosts.get(&node.name).is_some_and(|host| host.state.renewing || host.expired().iter().any(counts))
}

/// The steps that renew the certificates of the hosts in `due`.
///
/// Errors: the cluster cannot serve after its start, or they cannot be renewed.
async fn renewal_of(
    site: &Site<'_>,
    installed: &Installed,
    due: &[String],
) -> Result<(Vec<Step>, Option<PlannedRenewal>)> {
    let Site { inv, facts, .. } = *site;
    if installed.planes.is_empty() {
        return Err(Error::failed(format!("no control plane of cluster {} is there", inv.cluster.name))
            .hint("power on a control plane; if all are lost, restore a backup with `provision etcd restore`"));
    }
    let (present, members) = (installed.members(inv).len(), member_hosts(inv).len());
    if present * 2 <= members && members > 0 {
        return Err(Error::failed(format!(
            "only {present} of the {members} members of etcd are there, which is no quorum"
        ))
        .hint("power on the other hosts; if they are lost, restore a backup with `provision etcd restore`"));
    }
    let Some(first) = due.first() else { return Ok((Vec::new(), None)) };
    let expired = |why: &str| Error::failed(format!("certificates have expired, and {why}")).on(first);
    let signs = |name: &String| due.contains(name) || installed.planes.first().is_some_and(|n| n.name == *name);
    let is_wrong = |host: &HostFacts| host.clock_offset_ms.unsigned_abs() > WRONG_CLOCK_MS;
    if let Some((name, _)) = facts.hosts.iter().find(|(name, host)| signs(name) && is_wrong(host)) {
        let error = expired(&format!("the clock of {name} differs from that of this machine by more than an hour"));
        return Err(error.hint("set the clocks: a host may lose its time without power"));
    }
    if inv.certificates.is_external() {
        return Err(with_how_to_sign(expired("the cluster has external CAs")));
    }
    if let Some(name) = facts.hosts.values().find_map(|host| host.state.rotation.as_deref()) {
        return Err(expired(&unfinished(name)).hint(format!("continue it with `{}`", continue_with(name))));
    }
    let ctx = site.probes();
    if installed.planes.iter().all(|node| !due.contains(&node.name)) {
        let signer = Facts { api_host: installed.planes.first().map(|node| node.name.clone()), ..facts.clone() };
        return Ok((of_workers(&ctx, &signer, &due.iter().collect::<Vec<_>>()).await?, None));
    }
    if installed.planes.len() < inv.control_planes().len() {
        return Err(expired("a control plane is missing")
            .hint("power it on; or remove it from the inventory, and later run `provision node remove NAME`"));
    }
    let renewal = renewal(&ctx, facts).await?;
    Ok((renewal.plan.steps.clone(), Some(renewal)))
}
