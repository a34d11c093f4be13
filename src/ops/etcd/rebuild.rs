//! Rebuilds the control planes from a snapshot: what a restore and a recovery have in common.

use std::net::IpAddr;
use std::sync::Arc;

use crate::action::Action;
use crate::action::execute::{Context, RestoreSource, older_workloads};
use crate::cluster::facts::{Facts, Finding, Severity, gather_some, preflight};
use crate::cluster::state::Membership;
use crate::core::error::{Error, Kind, Result};
use crate::core::node_paths::{BEFORE_RESTORE, RESTORING};
use crate::core::{PhaseId, Reading};
use crate::inventory::{Check, EtcdMode, Inventory, Node};
use crate::ops::driver::failed_workers::{FAILED, SETTLE};
use crate::ops::pending::{TURNS_OF_WORKERS, is_before_drains};
use crate::ops::{Env, Hosts, Need, Progress, Run, Site, Triage, refuse};
use crate::plan::{Plan, Step};

/// The format of the time in the name of the directory with the previous data.
pub(super) const ASIDE_TIME: &str = "%Y%m%dT%H%M%SZ";

/// The checks that fail because the cluster is down. Expired certificates count too: control planes get new ones, and
/// `certs renew` needs a quorum.
pub(super) const OF_A_CLUSTER_THAT_IS_DOWN: [Check; 7] =
    [Check::Membership, Check::Ports, Check::Ca, Check::Rotation, Check::Restore, Check::Certificates, Check::Probe];

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// When the backup was taken.
    pub taken_at: String,
    /// The directory on control planes with their previous data.
    pub aside: String,
    /// The workloads that may have read a later state of the API.
    pub older: Vec<String>,
    /// The control planes of the backup whose previous machines may still have its keys and data.
    pub replaced: Vec<String>,
    /// The workers that the run has skipped.
    pub skipped: Vec<String>,
}

/// Executes the plan that restores the control plane `chosen`, and joins the other hosts of `inv`.
pub(super) async fn rebuild(
    run: &Run<'_>,
    mut inv: Inventory,
    plan: &Plan,
    chosen: &Node,
    source: Option<RestoreSource>,
    taken_at: String,
) -> Result<Restored> {
    let site = run.site;
    let aside = aside_of(site.saved.unwrap_or(plan)).unwrap_or_default();
    let inv = &mut inv;
    let mut ctx = run.context(inv);
    ctx.restore = source;
    let replaced = Arc::clone(&ctx.replaced);
    Box::pin(restore(run, inv, ctx, plan)).await?;

    // The other control planes join, and the cluster is tested.
    // The adoption of a worker is among its settings, and needs no drain.
    let adopts = site.facts.hosts.iter().any(|(name, host)| inv.may_skip(name) && host.adoption.is_pending());
    let pending = not_shown(site.saved.unwrap_or(plan)).into_iter();
    inv.selection.leave_pending(pending.filter(|phase| !adopts || *phase != PhaseId::SettingsWorker));
    let mut rest = settled(run, inv).await?;
    if run.has_deferred(PhaseId::SettingsWorker) && Box::pin(has_moved_workers(run, inv)).await {
        run.site.env.warn(
            "the cluster has workers at their former addresses: `provision apply` moves them, and tests the network",
        );
        inv.selection.leave_pending([PhaseId::Verify]);
        rest = rest.without_pending(inv);
    }
    if rest.steps.iter().any(|step| step.phase == PhaseId::UpgradeWorker) {
        // The API must be highly available again before the first worker is drained.
        complete(run, inv, &rest.only(is_before_drains)).await?;
        rest = settled(run, inv).await?;
    }
    complete(run, inv, &rest).await?;

    // The first control plane runs the commands for the cluster from now on, and needs the files of the manifests.
    if !inv.manifests.is_empty() && inv.control_planes().first().is_some_and(|n| n.name != chosen.name) {
        let rest = settled(run, inv).await?.only(|step| step.phase == PhaseId::Addons);
        Box::pin(run.execute_later(inv, &rest)).await?;
    }

    // Without a worker that kept running, nothing has seen a later state.
    let had_workers = site.saved.unwrap_or(plan).steps.iter().any(|s| matches!(s.action, Action::RestartOlderPods(_)));
    let older = if had_workers { older_workloads(&site.probes(), &chosen.name, &taken_at).await? } else { Vec::new() };
    let skipped = run.recorder.skipped().into_keys().collect();
    Ok(Restored { taken_at, aside, older, replaced: replaced.get().cloned().unwrap_or_default(), skipped })
}

/// Whether the cluster has a worker at an address that the inventory does not list. No test of the network can pass there.
async fn has_moved_workers(run: &Run<'_>, inv: &Inventory) -> bool {
    let (facts, _) = gather_some(inv, run.site.hosts, run.site.env.probing.concurrency).await;
    // Without an answer, the tests run.
    let Reading::Known(objects) = &facts.nodes else { return false };

    inv.workers().iter().any(|node| {
        let former = objects.iter().find(|object| object.name == node.name).and_then(|object| object.address.as_ref());
        former
            .and_then(|former| former.parse().ok())
            .is_some_and(|former: IpAddr| node.addresses().all(|own| own != former))
    })
}

/// The phases that the later stages leave to `apply`, because the plan that was shown does not have them.
fn not_shown(plan: &Plan) -> Vec<PhaseId> {
    let lacks = |phase| plan.later.iter().all(|step| step.phase != phase || step.action.is_upload());
    let turns = TURNS_OF_WORKERS.into_iter().filter(|_| lacks(PhaseId::UpgradeWorker));

    turns.chain([PhaseId::SettingsWorker, PhaseId::Addons].into_iter().filter(|phase| lacks(*phase))).collect()
}

/// The large futures are boxed, because a debug build has a copy of each in the frames of all its callers.
async fn complete(run: &Run<'_>, inv: &mut Inventory, plan: &Plan) -> Result<()> {
    let result = Box::pin(run.execute_later(inv, plan)).await;
    Box::pin(run.converge(inv, Need::Optional, plan, result)).await
}

/// The members whose quorum cannot be the work of the restore or the recovery that has begun. On hosts of etcd, each can.
pub(super) fn untouched_members(site: &Site<'_>) -> Vec<Node> {
    let is_untouched = |node: &Node| site.facts.hosts.get(&node.name).is_some_and(|host| !host.state.restoring);
    let planes = site.inv.control_planes().into_iter().filter(|_| site.inv.etcd.mode == EtcdMode::Stacked);
    planes.filter(is_untouched).collect()
}

/// What is left of a saved plan whose data is in place. The cluster may have newer data already, which must stay.
pub(super) fn closing_plan(site: &Site<'_>) -> Option<Plan> {
    let saved = site.saved.filter(|_| site.progress == Progress::Closing)?;
    Some(Plan { later: Vec::new(), ..saved.only(removes_the_mark) })
}

/// The facts of the hosts, without those of the workers that cannot be probed.
pub(super) async fn gather(env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
    let (facts, errors) = Triage::of(inv, hosts).await.gather(inv, env.probing.concurrency).await;
    errors.into_iter().find(|e| e.host().is_none_or(|host| !inv.may_skip(host))).map_or(Ok(facts), Err)
}

/// Executes the plan. A worker whose kubelet does not restart is skipped from then on.
async fn restore(run: &Run<'_>, inv: &mut Inventory, ctx: Context, plan: &Plan) -> Result<()> {
    let closing = plan.steps.iter().filter(|step| removes_the_mark(step)).count();
    let is_of_worker = |step: &Step| step.phase == PhaseId::Reconnect && run.site.inv.may_skip(&step.host);
    let Some(first) = plan.steps.iter().position(is_of_worker) else {
        return run.execute_marked(ctx, plan, closing).await;
    };
    let before: Vec<_> = plan.steps[..first].iter().map(|step| &step.id).collect();
    run.execute_in(ctx, &plan.only(|step| before.contains(&&step.id))).await?;
    let mut failed = Vec::new();
    if let Err(error) = run.execute(&plan.only(is_of_worker)).await {
        if !matches!(error.kind(), Kind::Failed | Kind::Unreachable) {
            return Err(error);
        }
        let ids = run.recorder.outcomes().failed;
        failed.extend(plan.steps.iter().filter(|step| ids.contains(step.id.as_str())).map(|step| step.host.clone()));
        run.skip(inv, &failed, FAILED);
    }
    let labels = |step: &Step| matches!(step.action, Action::ForgetLostNodes(_)) && !failed.is_empty();
    let mut rest = plan.only(|step| labels(step) || !is_of_worker(step) && !before.contains(&&step.id));
    for step in &mut rest.steps {
        if let Action::ForgetLostNodes(forget) = &mut step.action {
            forget.missed.clone_from(&failed);
        }
    }
    run.execute_marked(run.context(inv), &rest, closing).await
}

/// The workers that cannot be probed or fail another check than these, each with the reason.
pub(super) fn unfit(inv: &Inventory, facts: &Facts, aside: &[Check]) -> Vec<(String, String)> {
    let findings = preflight(inv, facts);
    let why = |node: &Node| match facts.membership(inv, node) {
        _ if !facts.hosts.contains_key(&node.name) => Some("its facts cannot be read".to_owned()),
        Membership::Foreign(_) => Some("it belongs to another cluster".to_owned()),
        _ => {
            let counts =
                |f: &&Finding| f.host == node.name && f.severity == Severity::Error && !aside.contains(&f.check);
            findings.iter().find(counts).map(|f| format!("it fails the check `{}`", f.check.name()))
        }
    };
    inv.workers().into_iter().filter_map(|node| Some((node.name.clone(), why(&node)?))).collect()
}

pub(super) fn removes_the_mark(step: &Step) -> bool {
    matches!(&step.action, Action::RemoveFile(file) if file.path == RESTORING)
}

fn aside_of(plan: &Plan) -> Option<String> {
    plan.steps.iter().find_map(|step| match &step.action {
        Action::ClearControlPlane(clear) => Some(clear.aside.clone()),
        _ => None,
    })
}

/// The directory on control planes for their previous data: that of the given plan, or a new one.
pub(super) fn aside(site: &Site<'_>) -> String {
    let own = |path: &String| {
        path.strip_prefix(BEFORE_RESTORE).is_some_and(|time| time.bytes().all(|b| b.is_ascii_alphanumeric()))
    };
    let given = site.saved.and_then(aside_of);
    given.filter(own).unwrap_or_else(|| format!("{BEFORE_RESTORE}{}", site.env.now().format(ASIDE_TIME)))
}

/// Refuses hosts of other clusters, and failed checks whose cause is not that the cluster is down.
pub(super) fn may_start_over(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.machines() {
        if let Membership::Foreign(why) = facts.membership(inv, &node) {
            return Err(Error::refused(format!("the host cannot be restored: {why}"))
                .on(node.name)
                .hint("remove the host from the inventory, or run `provision reset --host NAME` to delete its data"));
        }
    }
    let mut findings = preflight(inv, facts);
    findings.retain(|f| !OF_A_CLUSTER_THAT_IS_DOWN.contains(&f.check));
    refuse(&findings)
}

/// The plan for the rest of the cluster. Workers count as down until they reach the API again, so the probes are
/// repeated. Those that do not return are skipped.
async fn settled(run: &Run<'_>, inv: &mut Inventory) -> Result<Plan> {
    let mut plan = Box::pin(run.settled(inv, SETTLE)).await;
    if plan.as_ref().is_err_and(|error| error.kind() != Kind::Interrupted) {
        let (facts, _) = gather_some(inv, run.site.hosts, run.site.env.probing.concurrency).await;
        let unfit = if facts.api_host.is_some() { unfit(inv, &facts, &[]) } else { Vec::new() };
        for (name, why) in &unfit {
            run.skip(inv, std::slice::from_ref(name), why);
        }
        if !unfit.is_empty() {
            plan = Box::pin(run.survey(inv)).await;
        }
    }
    plan.map_err(|e| {
        e.hint("the restored control plane runs: repair this, then join the others with `provision apply`")
    })
}
