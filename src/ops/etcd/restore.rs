//! Restores the control planes from a backup.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;

use super::backup_file::{OF_HOSTS, Opening, of_cluster, open};
use super::probe_quorum;
use super::restoration::{Restoration, restoration};
use crate::action::Action;
use crate::action::execute::{RestoreSource, older_workloads};
use crate::backup::{BackupManifest, ENCRYPTION_CONFIG};
use crate::cluster::facts::{Facts, Finding, preflight};
use crate::cluster::kubeadm::Quorum;
use crate::cluster::state::Membership;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::core::node_paths::{BEFORE_RESTORE, RESTORING};
use crate::core::{Digest, PhaseId};
use crate::inventory::{EtcdMode, Inventory, Node};
use crate::ops::{Consent, Content, Env, Hosts, Operation, Progress, Run, Site, refuse, refuse_other_keys};
use crate::plan::{Plan, Step};

/// How long the workers may take to reach the API again.
const SETTLE: Duration = Duration::from_secs(120);

/// `provision etcd restore`
pub struct Restore {
    chosen: Node,
    source: RestoreSource,
    /// The digest of the backup's manifest, which has those of its snapshot and its files.
    backup: Digest,
    force_data_loss: bool,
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
        if inv.certificates.is_external() {
            return Err(Error::refused("a restore needs the CAs in the backup, and the cluster has external CAs")
                .hint("reinstall single control planes with `provision certs install`, then `provision apply`"));
        }

        let chosen = chosen(inv, on)?;
        let (backup, snapshot, signed) = open(file, opening)?;
        fits(&backup.manifest, inv)?;
        refuse_other_keys(inv, &backup)?;
        let (bundle, of, file) = (bundle()?, &backup.manifest, file.display());
        let (cluster, taken, node, keys) = (&of.cluster, &of.taken_at, &of.node, of.snapshot.keys);
        env.console.message(&format!("{file}: {signed}; cluster {cluster}, taken {taken} on {node}, {keys} keys"));
        let digest = Digest::of(&serde_json::to_vec(of).context(|| "failed to fingerprint the backup".into())?);
        Ok(Self { chosen, source: RestoreSource { backup, snapshot }, backup: digest, force_data_loss, bundle })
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
        [backup, format!("--on {}", self.chosen.name)].into_iter().chain(force).collect()
    }

    fn bundle(&self) -> Option<Arc<dyn Content>> {
        Some(Arc::clone(&self.bundle))
    }

    fn consent(&self, inv: &Inventory) -> Consent {
        Consent::typed(&inv.cluster.name)
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        env.connect(&inv.nodes()).await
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
            may_discard(&probe_quorum(&site.probes(), &inv.control_planes()).await?, &backup.taken_at)?;
        }
        let (aside, concurrency) = (aside(site), site.env.probing.concurrency);
        let plan = match site.saved.filter(|_| is_restored) {
            Some(saved) => Plan { later: Vec::new(), ..saved.only(removes_the_mark) },
            None => {
                let wish = Restoration { chosen: &self.chosen, backup, aside: &aside, concurrency };
                restoration(inv, self.bundle.manifest(), site.hosts, facts, wish).await?
            }
        };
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
        let mut ctx = run.context(site.inv);
        ctx.restore = Some(self.source);
        run.execute_marked(ctx, plan, plan.steps.iter().filter(|step| removes_the_mark(step)).count()).await?;
        // The other control planes join, and the cluster is tested.
        run.execute_later(site.inv, &settled(run).await?).await?;
        // The first control plane runs the commands for the cluster from now on, and needs the files of the manifests.
        if !site.inv.manifests.is_empty()
            && site.inv.control_planes().first().is_some_and(|n| n.name != self.chosen.name)
        {
            let rest = settled(run).await?.only(|step| step.phase == PhaseId::Addons);
            run.execute_later(site.inv, &rest).await?;
        }
        // Without a worker that kept running, nothing has seen a later state.
        let had_workers =
            site.saved.unwrap_or(plan).steps.iter().any(|s| matches!(s.action, Action::RestartOlderPods(_)));
        let older =
            if had_workers { older_workloads(&site.probes(), &self.chosen.name, &taken_at).await? } else { Vec::new() };
        Ok(Restored { taken_at, aside, older })
    }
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
    if inv.etcd.mode == EtcdMode::External {
        return Err(Error::refused("etcd does not run on this cluster's control planes: it is restored where it runs")
            .hint(OF_HOSTS));
    }
    let planes = inv.control_planes();
    let found = planes.iter().find(|n| on.is_none_or(|on| n.name == on)).cloned();
    found.ok_or_else(|| {
        Error::new(Kind::Usage, format!("{} is not a control plane of the inventory", on.unwrap_or("the first host")))
    })
}

fn fits(manifest: &BackupManifest, inv: &Inventory) -> Result<()> {
    of_cluster(manifest, inv)?;
    manifest.holds_only_known_files(inv.apiserver.extra_args.get(ENCRYPTION_CONFIG).map(String::as_str))?;
    let plain = |v: &str| v.trim_start_matches('v').to_owned();
    if plain(&manifest.kubernetes) != plain(&inv.cluster.version) {
        return Err(Error::refused(format!(
            "the backup is of Kubernetes {}, the inventory specifies {}",
            manifest.kubernetes, inv.cluster.version
        ))
        .hint("restore with the version of the backup, then upgrade"));
    }
    Ok(())
}

/// Refuses hosts of other clusters, and failed checks whose cause is not that the cluster is down.
fn may_start_over(inv: &Inventory, facts: &Facts) -> Result<()> {
    for node in inv.nodes() {
        if let Membership::Foreign(why) = facts.membership(inv, &node) {
            return Err(Error::refused(format!("the host cannot be restored: {why}"))
                .on(node.name)
                .hint("remove the host from the inventory, or run `provision reset --host NAME` to delete its data"));
        }
    }
    // These checks fail because the cluster is down. Expired certificates count too: control planes get new ones, and
    // `certs renew` needs a quorum.
    let aside = ["membership", "ports", "ca", "rotation", "restore", "certificates", "probe"];
    let findings: Vec<Finding> =
        preflight(inv, facts).into_iter().filter(|f| !aside.contains(&f.check.as_str())).collect();
    refuse(&findings)
}

/// The plan for the rest of the cluster. Workers count as down until they reach the API again, so the probes are
/// repeated.
async fn settled(run: &Run<'_>) -> Result<Plan> {
    let until = Instant::now() + SETTLE;
    loop {
        match run.survey(run.site.inv).await {
            Err(error) if error.kind() == Kind::Refused && Instant::now() < until => {}
            other => {
                return other.map_err(|e| {
                    e.hint("the restored control plane runs: repair this, then join the others with `provision apply`")
                });
            }
        }
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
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
        let facts = Facts { hosts: [("cp1".to_owned(), host)].into(), ..Facts::default() };
        assert!(preflight(&inv, &facts).iter().any(|f| f.check == "certificates"));
        let refused = may_start_over(&inv, &facts).err().map(|e| e.report());
        assert_eq!(refused, None);
    }
}
