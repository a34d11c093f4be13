//! Restores the control planes from a backup.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;

use super::backup_file::{Opening, open};
use super::fit::{cas_of, fits, has_ca_of};
use super::quorum::{probe_quorum, refuse_foreign};
use super::restoration::{Restoration, restoration};
use crate::action::Action;
use crate::action::execute::{Context, RestoreSource, older_workloads};
use crate::cluster::facts::{Contradiction, Facts, Finding, Mismatch, Severity, gather_some, preflight};
use crate::cluster::kubeadm::Quorum;
use crate::cluster::state::Membership;
use crate::cluster::state::etcd_space::member_hosts;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::node_paths::{BEFORE_RESTORE, RESTORING};
use crate::core::{Digest, PhaseId};
use crate::inventory::{Inventory, Node};
use crate::ops::converge::{FAILED, SETTLE};
use crate::ops::{
    Consent, Content, Env, Hosts, Need, Operation, Progress, Run, Site, Triage, refuse, refuse_other_keys,
};
use crate::plan::{Plan, Step};

/// The checks that fail because the cluster is down. Expired certificates count too: control planes get new ones, and
/// `certs renew` needs a quorum.
const OF_A_CLUSTER_THAT_IS_DOWN: [&str; 7] =
    ["membership", "ports", "ca", "rotation", "restore", "certificates", "probe"];

/// `provision etcd restore`
pub struct Restore {
    chosen: Node,
    source: RestoreSource,
    /// The digest of the backup's manifest, which has those of its snapshot and its files.
    backup: Digest,
    force_data_loss: bool,
    /// Whether the hosts may have another CA than the backup.
    pub allow_other_ca: bool,
    bundle: Arc<dyn Content>,
}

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
}

impl Restore {
    /// Opens the backup for a restore on the control plane `on`, or on the first one. `bundle` opens the bundle.
    ///
    /// Errors (`Refused`): the backup is not of this cluster and version, or the cluster cannot be restored from a backup.
    pub fn new(
        (env, inv): (&Env, &Inventory),
        (file, opening): (&Path, &Opening<'_>),
        on: Option<&str>,
        force_data_loss: bool,
        bundle: impl FnOnce() -> Result<Arc<dyn Content>>,
    ) -> Result<Self> {
        refuse_foreign(inv)?;
        let chosen = chosen(inv, on)?;
        let (backup, snapshot, signed) = open(file, opening)?;
        fits(&backup.manifest, &backup.configured, inv)?;
        refuse_other_keys(inv, &backup.files)?;
        let (bundle, of, file) = (bundle()?, &backup.manifest, file.display());
        let (cluster, taken, node, keys) = (&of.cluster, &of.taken_at, &of.node, of.snapshot.keys);
        env.console.message(&format!("{file}: {signed}; cluster {cluster}, taken {taken} on {node}, {keys} keys"));
        let digest = Digest::of(&serde_json::to_vec(of).context(|| "failed to fingerprint the backup".into())?);
        Ok(Self {
            chosen,
            source: RestoreSource { backup, snapshot },
            backup: digest,
            force_data_loss,
            allow_other_ca: false,
            bundle,
        })
    }
}

#[async_trait(?Send)]
impl Operation for Restore {
    /// The directory for the previous data.
    type Planned = String;
    type Done = Restored;

    fn command(&self) -> &'static str {
        "etcd restore"
    }

    fn arguments(&self) -> Vec<String> {
        let backup = format!("(backup of {}, {})", self.source.backup.manifest.taken_at, self.backup);
        let force = self.force_data_loss.then(|| "--force-data-loss".into());
        let other_ca = self.allow_other_ca.then(|| "--allow-other-ca".into());
        [backup, format!("--on {}", self.chosen.name)].into_iter().chain(force).chain(other_ca).collect()
    }

    fn bundle(&self) -> Option<Arc<dyn Content>> {
        Some(Arc::clone(&self.bundle))
    }

    fn consent(&self, inv: &Inventory) -> Consent {
        Consent::typed(&inv.cluster.name)
    }

    fn runs_during_takeover(&self) -> bool {
        true
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect_fleet(inv, &inv.machines(), Need::Optional).await
    }

    fn need(&self, _: &str) -> Need {
        Need::Optional
    }

    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        let facts = gather(env, inv, hosts).await?;
        // This needs the workers too, which may be skipped afterwards.
        if !self.allow_other_ca {
            has_ca_of(&cas_of(&self.source.backup), inv, &facts)?;
        }
        Ok(facts)
    }

    fn unfit(&self, inv: &Inventory, facts: &Facts) -> Vec<(String, String)> {
        let cas = cas_of(&self.source.backup);
        let others = facts.hosts.iter().filter(|(name, host)| inv.may_skip(name) && host.has_other_ca(&cas));
        let mut all = unfit(inv, facts, &OF_A_CLUSTER_THAT_IS_DOWN);
        all.extend(others.map(|(name, _)| (name.clone(), "it has another CA than the backup".to_owned())));
        all
    }

    /// The CA that counts is that of the backup, and the control planes get new certificates.
    fn accepts(&self, contradiction: &Contradiction) -> bool {
        matches!(contradiction.kind, Mismatch::Ca | Mismatch::Address)
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<String>)> {
        let (Site { inv, facts, .. }, backup) = (site, &self.source.backup.manifest);
        may_start_over(inv, facts)?;
        // The restored cluster may have newer data already, so the saved plan must not restore it again.
        let is_restored = site.progress == Progress::Closing;
        // After an interrupted restore, etcd may have a quorum because of that restore.
        let continues =
            inv.control_planes().iter().any(|n| facts.hosts.get(&n.name).is_some_and(|h| h.state.restoring));
        if !self.force_data_loss && !continues && !is_restored {
            may_discard(&probe_quorum(&site.probes(), &member_hosts(inv)).await?, &backup.taken_at)?;
        }
        let (aside, concurrency) = (aside(site), site.env.probing.concurrency);
        let mut plan = match site.saved.filter(|_| is_restored) {
            Some(saved) => Plan { later: Vec::new(), ..saved.only(removes_the_mark) },
            None => {
                let wish = Restoration { chosen: &self.chosen, backup, aside: &aside, concurrency };
                restoration(inv, self.bundle.manifest(), site.hosts, facts, wish).await?
            }
        };
        plan.warnings.extend(newer_data(inv, facts).filter(|_| !continues && !is_restored));
        Ok((plan, Some(aside)))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &String) -> Option<String> {
        Some(format!(
            "This stops what is left of the control planes of cluster {} and restores their state of {}, first on \
             {}.\nEvery change since then is lost.",
            plan.cluster, self.source.backup.manifest.taken_at, self.chosen.name
        ))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, aside: String) -> Result<Restored> {
        let (site, taken_at) = (run.site, self.source.backup.manifest.taken_at.clone());
        let inv = &mut site.inv.clone();
        let mut ctx = run.context(inv);
        ctx.restore = Some(self.source);
        let replaced = Arc::clone(&ctx.replaced);
        restore(run, inv, ctx, plan).await?;
        // The other control planes join, and the cluster is tested.
        let rest = settled(run, inv).await?;
        let joined = run.execute_later(inv, &rest).await;
        run.converge(inv, Need::Optional, &rest, joined).await?;
        // The first control plane runs the commands for the cluster from now on, and needs the files of the manifests.
        if !site.inv.manifests.is_empty()
            && site.inv.control_planes().first().is_some_and(|n| n.name != self.chosen.name)
        {
            let rest = settled(run, inv).await?.only(|step| step.phase == PhaseId::Addons);
            run.execute_later(inv, &rest).await?;
        }
        // Without a worker that kept running, nothing has seen a later state.
        let had_workers =
            site.saved.unwrap_or(plan).steps.iter().any(|s| matches!(s.action, Action::RestartOlderPods(_)));
        let older =
            if had_workers { older_workloads(&site.probes(), &self.chosen.name, &taken_at).await? } else { Vec::new() };
        Ok(Restored { taken_at, aside, older, replaced: replaced.get().cloned().unwrap_or_default() })
    }
}

/// The facts of the hosts, without those of the workers that cannot be probed.
async fn gather(env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
    let (facts, errors) = Triage::of(inv, hosts).await.gather(inv, env.probing.concurrency).await;
    errors.into_iter().find(|e| e.host().is_none_or(|host| !inv.may_skip(host))).map_or(Ok(facts), Err)
}

/// Executes the plan. A worker whose kubelet does not restart is skipped from then on.
async fn restore(run: &Run<'_>, inv: &mut Inventory, ctx: Context, plan: &Plan) -> Result<()> {
    let closing = plan.steps.iter().filter(|step| removes_the_mark(step)).count();
    let is_of_worker = |step: &Step| run.site.inv.may_skip(&step.host);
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
fn unfit(inv: &Inventory, facts: &Facts, aside: &[&str]) -> Vec<(String, String)> {
    let findings = preflight(inv, facts);
    let why = |node: &Node| match facts.membership(inv, node) {
        _ if !facts.hosts.contains_key(&node.name) => Some("its facts cannot be read".to_owned()),
        Membership::Foreign(_) => Some("it belongs to another cluster".to_owned()),
        _ => {
            let counts =
                |f: &&Finding| f.host == node.name && f.severity == Severity::Error && !aside.contains(&&*f.check);
            findings.iter().find(counts).map(|f| format!("it fails the check `{}`", f.check))
        }
    };
    inv.workers().into_iter().filter_map(|node| Some((node.name.clone(), why(&node)?))).collect()
}

fn removes_the_mark(step: &Step) -> bool {
    matches!(&step.action, Action::RemoveFile(file) if file.path == RESTORING)
}

/// The directory on control planes for their previous data: that of the given plan, or a new one.
fn aside(site: &Site<'_>) -> String {
    let own = |path: &String| {
        path.strip_prefix(BEFORE_RESTORE).is_some_and(|time| time.bytes().all(|b| b.is_ascii_alphanumeric()))
    };
    let given = site.saved.iter().flat_map(|plan| &plan.steps).find_map(|step| match &step.action {
        Action::ClearControlPlane(clear) => Some(clear.aside.clone()),
        _ => None,
    });
    given.filter(own).unwrap_or_else(|| format!("{BEFORE_RESTORE}{}", site.env.now().format("%Y%m%dT%H%M%SZ")))
}

/// The warning when hosts still have data of etcd. It is older than the backup only on a member that stopped before.
fn newer_data(inv: &Inventory, facts: &Facts) -> Option<String> {
    let has_data = |node: &Node| {
        facts
            .hosts
            .get(&node.name)
            .is_some_and(|host| host.state.etcd_data || host.etcd.as_ref().is_some_and(|etcd| etcd.data))
    };
    let names: Vec<String> = member_hosts(inv).into_iter().filter(has_data).map(|node| node.name).collect();
    let remedy = "without a quorum, `provision etcd recover` rebuilds the cluster from that data";
    (!names.is_empty())
        .then(|| format!("the data of etcd on {} is probably newer than the backup; {remedy}", names.join(", ")))
}

/// Refuses the restore unless it is proved that etcd has lost its quorum.
fn may_discard(quorum: &Quorum, taken_at: &str) -> Result<()> {
    let discards = format!("a restore would discard every change since {taken_at}");
    let (error, hint) = match quorum {
        Quorum::Lost => return Ok(()),
        Quorum::There(host) => (
            Error::refused(format!("etcd has a quorum (its member on {host} has a leader): {discards}")),
            "install single control planes again with `provision apply`, or after `provision reset --host NAME`",
        ),
        Quorum::Unknown(hosts) => (
            Error::refused(format!(
                "etcd may have a quorum: it runs on {} and reports no leader at this moment; {discards}",
                hosts.join(", ")
            )),
            "run `etcdctl endpoint status` on these hosts, and check the network between them; stop etcd where it must not run any more",
        ),
    };
    Err(error.hint(hint).hint("to discard the newer data, pass --force-data-loss"))
}

fn chosen(inv: &Inventory, on: Option<&str>) -> Result<Node> {
    let planes = inv.control_planes();
    let found = planes.iter().find(|n| on.is_none_or(|on| n.name == on)).cloned();
    // Only that one has requested the certificate that `kubeadm init` needs.
    if inv.certificates.is_external() && found.is_some() && found.as_ref() != planes.first() {
        return Err(Error::refused(
            "with external CAs, a restore begins on the first control plane; nothing was changed",
        )
        .hint(
            "omit --on; or list that host first in the inventory, and run `provision certs csr` and `certs install`",
        ));
    }
    found.ok_or_else(|| {
        Error::new(Kind::Usage, format!("{} is not a control plane of the inventory", on.unwrap_or("the first host")))
    })
}

/// Refuses hosts of other clusters, and failed checks whose cause is not that the cluster is down.
fn may_start_over(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.machines() {
        if let Membership::Foreign(why) = facts.membership(inv, &node) {
            return Err(Error::refused(format!("the host cannot be restored: {why}"))
                .on(node.name)
                .hint("remove the host from the inventory, or run `provision reset --host NAME` to delete its data"));
        }
    }
    let mut findings = preflight(inv, facts);
    findings.retain(|f| !OF_A_CLUSTER_THAT_IS_DOWN.contains(&f.check.as_str()));
    refuse(&findings)
}

/// The plan for the rest of the cluster. Workers count as down until they reach the API again, so the probes are
/// repeated. Those that do not return are skipped.
async fn settled(run: &Run<'_>, inv: &mut Inventory) -> Result<Plan> {
    let mut plan = run.settled(inv, SETTLE).await;
    if plan.as_ref().is_err_and(|error| error.kind() != Kind::Interrupted) {
        let (facts, _) = gather_some(inv, run.site.hosts, run.site.env.probing.concurrency).await;
        let unfit = if facts.api_host.is_some() { unfit(inv, &facts, &[]) } else { Vec::new() };
        for (name, why) in &unfit {
            run.skip(inv, std::slice::from_ref(name), why);
        }
        if !unfit.is_empty() {
            plan = run.survey(inv).await;
        }
    }
    plan.map_err(|e| {
        e.hint("the restored control plane runs: repair this, then join the others with `provision apply`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::facts::{HostCertificates, HostFacts};
    use crate::cluster::kubeadm::Certificate;
    use crate::cluster::state::NodeState;
    use crate::inventory::parse;

    #[test]
    fn expired_certificate_does_not_block_an_etcd_restore() {
        let text = "[cluster]\nname = \"t\"\nversion = \"1.34.2\"\n[endpoint]\nmode = \"first-node\"\n\
                    [[hosts]]\nname = \"cp1\"\naddress = \"10.0.0.1\"\nrole = \"control-plane\"\n";
        let inv = parse(text).unwrap_or_else(|d| panic!("{d:?}")).inventory;
        let ended = Certificate {
            path: "/etc/kubernetes/pki/apiserver.crt".into(),
            subject: String::new(),
            issuer: String::new(),
            ca: false,
            not_before: 0,
            not_after: 1,
        };
        let host = HostFacts {
            machine: "x86_64".into(),
            systemd: "running".into(),
            memory_mib: 8192,
            now_s: 2,
            state: NodeState { kubelet_conf: true, joined: true, claim: Some("t".into()), ..NodeState::default() },
            certificates: HostCertificates { all: vec![ended], ..HostCertificates::default() },
            ..HostFacts::default()
        };
        let facts = Facts::without_cluster([("cp1".to_owned(), host)].into());
        assert!(preflight(&inv, &facts).iter().any(|f| f.check == "certificates"));
        let refused = may_start_over(&inv, &facts).err().map(|e| e.report());
        assert_eq!(refused, None);
    }
}
