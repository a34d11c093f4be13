//! Restores the control planes from a backup.

mod components;
mod later;
mod newer_workers;
pub(super) mod plan;
mod pods;

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;

use super::backup::file::{Opening, open};
use super::fit::{cas_of, fits, has_ca_of};
use super::quorum::{probe_quorum, refuse_foreign};
use super::rebuild::{
    OF_A_CLUSTER_THAT_IS_DOWN, Restored, aside, closing_plan, gather, may_start_over, rebuild, unfit, untouched_members,
};
use crate::action::execute::RestoreSource;
use crate::cluster::facts::{Contradiction, Facts, Mismatch, Rebuild};
use crate::cluster::kubeadm::Quorum;
use crate::cluster::state::etcd::space::member_hosts;
use crate::core::Digest;
use crate::core::error::{Context as _, Error, Kind, Result};
use crate::inventory::{Inventory, Node};
use crate::ops::{Consent, Content, Env, Hosts, Need, Operation, Run, Site, refuse_other_keys};
use crate::plan::Plan;
use components::older_components;
use plan::{Restoration, restoration};

/// `provision etcd restore`
pub struct Restore {
    chosen: Node,
    source: RestoreSource,
    /// The digest of the backup's manifest, which has those of its snapshot and its files.
    backup: Digest,
    force_data_loss: bool,
    /// Whether the hosts may have another CA than the backup.
    pub allow_other_ca: bool,
    /// Whether components that cannot be rolled back may return to the backup.
    pub allow_older_components: bool,
    /// Whether a rollback omits the pods that run now.
    pub is_exact: bool,
    bundle: Arc<dyn Content>,
}

/// What the operator asks of a restore.
pub struct RestoreOptions<'a> {
    /// The backup.
    pub file: &'a Path,
    /// How the backup is decrypted and verified.
    pub opening: &'a Opening<'a>,
    /// The control plane that gets the data; the first one without a name.
    pub on: Option<&'a str>,
    /// Whether the data of an etcd with a quorum may be discarded.
    pub force_data_loss: bool,
}

impl Restore {
    /// Opens the backup. `bundle` opens the bundle.
    ///
    /// Errors (`Refused`): the backup is not of this cluster and version, or the cluster cannot be restored from a backup.
    pub fn new(
        env: &Env,
        inv: &Inventory,
        options: &RestoreOptions<'_>,
        bundle: impl FnOnce() -> Result<Arc<dyn Content>>,
    ) -> Result<Self> {
        refuse_foreign(inv)?;
        let chosen = chosen(inv, options.on)?;

        let (backup, snapshot, signed) = open(options.file, options.opening)?;
        fits(&backup.manifest, &backup.configured, inv)?;
        refuse_other_keys(inv, &backup.files)?;
        let bundle = bundle()?;

        let manifest = &backup.manifest;
        env.console.message(&format!(
            "{}: {signed}; cluster {}, taken {} on {}, {} keys",
            options.file.display(),
            manifest.cluster,
            manifest.taken_at,
            manifest.node,
            manifest.snapshot.keys
        ));

        let digest = Digest::of(&serde_json::to_vec(manifest).context(|| "failed to fingerprint the backup".into())?);
        Ok(Self {
            chosen,
            source: RestoreSource { backup, snapshot },
            backup: digest,
            force_data_loss: options.force_data_loss,
            allow_other_ca: false,
            allow_older_components: false,
            is_exact: false,
            bundle,
        })
    }
}

#[async_trait(?Send)]
impl Operation for Restore {
    type Planned = ();
    type Done = Restored;

    fn command(&self) -> &'static str {
        "etcd restore"
    }

    fn arguments(&self) -> Vec<String> {
        let backup = format!("(backup of {}, {})", self.source.backup.manifest.taken_at, self.backup);
        let flags = [
            (self.force_data_loss, "--force-data-loss"),
            (self.allow_other_ca, "--allow-other-ca"),
            (self.allow_older_components, "--allow-older-components"),
            (self.is_exact, "--exact"),
        ];

        let given = flags.into_iter().filter(|(is_given, _)| *is_given).map(|(_, flag)| flag.to_owned());
        [backup, format!("--on {}", self.chosen.name)].into_iter().chain(given).collect()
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

    /// The CA that counts is that of the backup, and the control planes get new certificates. Of two clusters of etcd,
    /// both lose their data.
    fn accepts(&self, contradiction: &Contradiction) -> bool {
        matches!(contradiction.kind, Mismatch::Ca | Mismatch::Address)
            || contradiction.kind == Mismatch::Etcd && self.force_data_loss
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<()>)> {
        let (Site { inv, facts, .. }, backup) = (site, &self.source.backup.manifest);
        may_start_over(inv, facts)?;
        if let Some(plan) = closing_plan(site) {
            return Ok((plan, Some(())));
        }
        if !self.force_data_loss {
            refuse_newer_data(site, &backup.taken_at).await?;
        }
        let components = older_components(site, &backup.taken_at, self.allow_older_components).await?;

        let wish = Restoration {
            chosen: &self.chosen,
            taken_at: &backup.taken_at,
            snapshot: Some(&backup.snapshot.digest),
            aside: &aside(site),
            is_exact: self.is_exact,
            concurrency: site.env.probing.concurrency,
        };
        let mut plan = restoration(inv, self.bundle.manifest(), site.hosts, facts, wish).await?;
        plan.warnings.extend(newer_data(inv, facts).filter(|_| facts.rebuild(inv) != Some(Rebuild::Restore)));
        plan.warnings.extend(components);
        Ok((plan, Some(())))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, (): &()) -> Option<String> {
        Some(format!(
            "This stops what is left of the control planes of cluster {} and restores their state of {}, first on \
             {}.\nEvery change since then is lost.",
            plan.cluster, self.source.backup.manifest.taken_at, self.chosen.name
        ))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, (): ()) -> Result<Restored> {
        let taken_at = self.source.backup.manifest.taken_at.clone();
        rebuild(run, run.site.inv.clone(), plan, &self.chosen, Some(self.source), taken_at).await
    }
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

/// Errors (`Refused`): etcd may have a quorum that this restore has not created, or a recovery has begun.
async fn refuse_newer_data(site: &Site<'_>, taken_at: &str) -> Result<()> {
    match site.facts.rebuild(site.inv) {
        None => may_discard(&probe_quorum(&site.probes(), &member_hosts(site.inv)).await?, taken_at),
        Some(Rebuild::Restore) => match probe_quorum(&site.probes(), &untouched_members(site)).await? {
            quorum @ Quorum::There(_) => may_discard(&quorum, taken_at),
            Quorum::Lost | Quorum::Unknown(_) => Ok(()),
        },
        Some(recovery) => {
            let discards = format!("a restore would discard every change since {taken_at}");
            Err(Error::refused(format!("{}, and {discards}; nothing was changed", recovery.unfinished()))
                .hint(recovery.remedy())
                .hint("to discard the newer data, pass --force-data-loss"))
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::facts::{HostCertificates, HostFacts, preflight};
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
        assert!(preflight(&inv, &facts).iter().any(|f| f.check.name() == "certificates"));
        let refused = may_start_over(&inv, &facts).err().map(|e| e.report());
        assert_eq!(refused, None);
    }
}
