//! Rebuilds a cluster that has lost its quorum from the data of a surviving member of etcd.

mod age;
mod survivors;

use std::sync::Arc;

use async_trait::async_trait;
use chrono::{NaiveDateTime, SecondsFormat};

use super::fit::lacks_encryption;
use super::quorum::refuse_foreign;
use super::rebuild::{
    ASIDE_TIME, OF_A_CLUSTER_THAT_IS_DOWN, Restored, aside, closing_plan, gather, may_start_over, rebuild, unfit,
    untouched_members,
};
use super::restore::plan::{Restoration, restoration};
use crate::action::backup::execute::files;
use crate::action::backup::running::ApiServer;
use crate::action::execute::RestoreSource;
use crate::action::recovery::execute::{fetch_data, fetch_keys};
use crate::backup::{BACKUP_FORMAT, Backup, BackupManifest, Configured, ENCRYPTION_CONFIG, release};
use crate::cluster::facts::{Contradiction, Facts, Mismatch, Rebuild};
use crate::cluster::rotation::unfinished;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::node_paths::BEFORE_RESTORE;
use crate::inventory::{EndpointMode, Inventory, Node};
use crate::ops::{Consent, Content, Env, Hosts, Need, Operation, Run, Site, refuse_other_keys};
use crate::plan::{Plan, Sources, Step, recovery_steps, without};
use survivors::{Remaining, Survivors};

/// `provision etcd recover`
pub struct Recover {
    /// The members that the operator has confirmed as lost.
    pub gone: Vec<String>,
    /// The host whose data is used. `None` is the one with the newest.
    pub from: Option<String>,
    /// The path of a snapshot on that host, in place of the data of its member.
    pub snapshot: Option<String>,
    pub bundle: Arc<dyn Content>,
}

/// What the plan of a recovery has decided.
pub struct Recovery {
    /// The inventory without the control planes and the hosts of etcd that do not answer.
    rest: Inventory,
    sources: Sources,
    /// The control plane that the others join.
    first: Node,
    /// When the recovery was planned. Pods that are older have seen the previous etcd.
    planned_at: String,
}

/// The result of a recovery.
#[derive(Debug)]
pub struct Recovered {
    /// The host whose data the cluster has now.
    pub from: String,
    /// The hosts of the inventory that are no longer in the cluster.
    pub lost: Vec<String>,
    pub restored: Restored,
}

impl Recover {
    fn source<'a>(&self, survivors: &'a Survivors) -> Result<&'a Remaining> {
        let Some(name) = &self.from else { return survivors.newest() };
        let has_data = self.snapshot.is_some() || survivors.with_data().any(|host| host.node.name == *name);
        survivors.0.iter().find(|host| has_data && host.node.name == *name).ok_or_else(|| {
            Error::refused(format!("{name} is no member of etcd that answers and has data; nothing was changed"))
                .hint("omit --from")
        })
    }

    fn what_may_be_missing(&self, source: &str) -> String {
        match &self.snapshot {
            Some(path) => format!("every change since {path} was saved on {source} is lost"),
            None => format!(
                "changes that {source} had not stored are lost: the last moments before the failure, and all since its member stopped or fell behind"
            ),
        }
    }
}

#[async_trait(?Send)]
impl Operation for Recover {
    type Planned = Recovery;
    type Done = Recovered;

    fn command(&self) -> &'static str {
        "etcd recover"
    }

    fn arguments(&self) -> Vec<String> {
        let gone = self.gone.iter().map(|name| format!("--gone {name}"));
        let from = self.from.iter().map(|name| format!("--from {name}"));
        gone.chain(from).chain(self.snapshot.iter().map(|path| format!("--snapshot {path}"))).collect()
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
        refuse_foreign(inv)?;
        let (workers, others): (Vec<Node>, Vec<Node>) =
            inv.machines().into_iter().partition(|node| inv.may_skip(&node.name));
        let (mut hosts, mut errors) = env.connect_some(&others).await;
        if let Some(at) = errors.iter().position(Error::is_refused_login) {
            let hint = "the host runs, so its member of etcd is not lost: repair the login, or switch the host off";
            return Err(errors.swap_remove(at).hint(hint));
        }
        if hosts.is_empty() && !errors.is_empty() {
            return Err(errors.remove(0));
        }

        errors.iter().for_each(|error| env.warn(error.in_short()));
        hosts.extend(env.connect_fleet(inv, &workers, Need::Optional).await?);
        Ok(hosts)
    }

    fn need(&self, _: &str) -> Need {
        Need::Optional
    }

    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        gather(env, inv, hosts).await
    }

    fn unfit(&self, inv: &Inventory, facts: &Facts) -> Vec<(String, String)> {
        unfit(inv, facts, &OF_A_CLUSTER_THAT_IS_DOWN)
    }

    fn accepts(&self, contradiction: &Contradiction) -> bool {
        contradiction.kind == Mismatch::Address
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Recovery>)> {
        let survivors = Survivors::probe(site).await?;
        for host in survivors.0.iter().filter(|host| host.has_database()) {
            site.env.console.message(&age::describe(site, host));
        }
        let (source, closing) = (self.source(&survivors)?, closing_plan(site));
        match site.facts.rebuild(site.inv) {
            _ if closing.is_some() => {}
            Some(Rebuild::Recovery) => survivors.refuse_leader_of(&untouched_members(site))?,
            Some(Rebuild::Restore) | None => survivors.refuse_quorum(site, source, &self.gone)?,
        }
        if closing.is_none() && self.from.is_none() {
            age::refuse_newer_backup(site, &survivors, source)?;
        }

        let (mut rest, keys) = (without_lost(site)?, holder_of_keys(site, &survivors, source)?);
        may_start_over(&rest, site.facts)?;
        refuse_other_settings(site, &keys.name).await?;

        let sources =
            Sources { data: source.node.name.clone(), snapshot: self.snapshot.clone(), keys: keys.name.clone() };
        let aside = aside(site);
        // The data has the charts and manifests that ran.
        rest.selection.leave_pending([PhaseId::Addons]);
        let recovery = Recovery { first: first(&rest, keys), planned_at: time_of(site, &aside), rest, sources };
        if let Some(plan) = closing {
            return Ok((plan, Some(recovery)));
        }

        let Recovery { rest, sources, first, planned_at } = &recovery;
        let wish = Restoration {
            chosen: first,
            taken_at: planned_at,
            snapshot: None,
            aside: &aside,
            is_exact: false,
            concurrency: site.env.probing.concurrency,
        };
        let mut plan = restoration(rest, self.bundle.manifest(), site.hosts, site.facts, wish).await?;
        plan.steps = recovery_steps(sources, plan.steps);
        plan.warnings.push(self.what_may_be_missing(&sources.data));
        plan.warnings.extend(age::warning(site, source).filter(|_| self.snapshot.is_none()));
        plan.warnings.extend(lost(site).iter().map(|name| format!("{name} does not answer, and leaves the cluster")));
        Ok((plan, Some(recovery)))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, recovery: &Recovery) -> Option<String> {
        Some(format!(
            "This stops what is left of the control planes of cluster {}, and rebuilds them from the data on {}.",
            plan.cluster, recovery.sources.data
        ))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, recovery: Recovery) -> Result<Recovered> {
        let is_of_copies = |step: &Step| step.phase <= PhaseId::Snapshot;
        let copies = plan.only(is_of_copies);
        let mut source = None;
        if !copies.steps.is_empty() {
            run.execute(&copies).await?;
            source = Some(run.site.env.announced("the transfer of the data", as_backup(run, &recovery)).await?);
        }

        let Recovery { rest, sources, first, planned_at } = recovery;
        let restore = plan.only(|step| !is_of_copies(step));
        let restored = rebuild(run, rest, &restore, &first, source, planned_at).await?;
        Ok(Recovered { from: sources.data, lost: lost(run.site), restored })
    }
}

/// The control planes and the hosts of etcd that do not answer.
fn lost(site: &Site<'_>) -> Vec<String> {
    let names = site.inv.hosts.iter().map(|host| host.name.to_string());
    names.filter(|name| !site.inv.may_skip(name) && !site.hosts.contains_key(name)).collect()
}

fn without_lost(site: &Site<'_>) -> Result<Inventory> {
    let (mut inv, lost) = (site.inv.clone(), lost(site));
    inv.etcd.hosts.retain(|name| !lost.contains(name));
    if !inv.etcd.is_ours() {
        return Err(
            Error::refused("no host of etcd answers; nothing was changed").hint("list new hosts in [etcd] hosts")
        );
    }
    without(&inv, &lost)
}

/// The control plane whose CAs are copied: the source if it is one, or else the first that has them.
fn holder_of_keys<'a>(site: &Site<'_>, survivors: &'a Survivors, source: &'a Remaining) -> Result<&'a Node> {
    let has_keys = |host: &&Remaining| {
        let has_ca = site.facts.hosts.get(&host.node.name).is_some_and(|facts| !facts.state.ca.is_empty());
        host.node.role.is_control_plane() && (has_ca || host.data.has_copied_keys)
    };
    std::iter::once(source).chain(&survivors.0).find(has_keys).map(|host| &host.node).ok_or_else(|| {
        Error::refused("no control plane that answers has the CAs; nothing was changed")
            .hint("restore a backup with `provision etcd restore`")
    })
}

/// The control plane on which kubeadm runs first. Only the first of the inventory is the endpoint `first-node`, and has
/// the certificate for that from external CAs.
fn first(inv: &Inventory, installed: &Node) -> Node {
    let is_fixed = inv.certificates.is_external() || inv.endpoint.mode == EndpointMode::FirstNode;
    inv.control_planes().into_iter().next().filter(|_| is_fixed).unwrap_or_else(|| installed.clone())
}

/// The time in the name of the directory for the previous data, which is the same in each run of a saved plan.
fn time_of(site: &Site<'_>, aside: &str) -> String {
    let named = NaiveDateTime::parse_from_str(aside.trim_start_matches(BEFORE_RESTORE), ASIDE_TIME);
    named.map_or_else(|_| site.env.now(), |time| time.and_utc()).to_rfc3339_opts(SecondsFormat::Secs, true)
}

/// Errors (`Refused`): the API servers of the inventory could not use the data that this control plane has served.
async fn refuse_other_settings(site: &Site<'_>, name: &str) -> Result<()> {
    let (inv, ctx) = (site.inv, site.probes());
    if let Some(rotation) = site.facts.hosts.get(name).and_then(|host| host.state.rotation.as_deref()) {
        return Err(Error::refused(format!(
            "{}, and kubeadm cannot start with two keys; nothing was changed",
            unfinished(rotation)
        ))
        .on(name)
        .hint("restore a backup with `provision etcd restore`"));
    }

    // An interrupted run has made these checks before it removed the manifest.
    let Some(server) = ApiServer::on(&ctx, name).await? else { return Ok(()) };
    if let Some(version) = server.version.filter(|version| Some(*version) != release(&inv.cluster.version)) {
        let message =
            format!("the host runs Kubernetes {version}, and the inventory specifies {}", inv.cluster.version);
        return Err(Error::refused(format!("{message}; nothing was changed"))
            .on(name)
            .hint(format!("use the inventory and the bundle of {version}")));
    }

    match server.encryption {
        Some(_) if !inv.apiserver.extra_args.contains_key(ENCRYPTION_CONFIG) => Err(lacks_encryption()),
        Some(file) => {
            let hint = format!("use the keys of {} on the host", file.on_host);
            let other_keys = Error::refused("the inventory lacks a key that encrypts Secrets; nothing was changed");
            refuse_other_keys(inv, &files(&ctx, name, &[file]).await?).map_err(|_| other_keys.on(name).hint(hint))
        }
        None => Ok(()),
    }
}

/// Reads the copies, which the steps of a restore use like a backup.
async fn as_backup(run: &Run<'_>, recovery: &Recovery) -> Result<RestoreSource> {
    let Recovery { rest, sources, planned_at, .. } = recovery;
    let ctx = run.context(rest);
    let (snapshot, file) = fetch_data(&ctx, &sources.data).await?;
    run.recorder
        .note(format!("recovers revision {} with {} keys from {}", snapshot.revision, snapshot.keys, sources.data));

    let manifest = BackupManifest {
        format_version: BACKUP_FORMAT,
        cluster: rest.cluster.name.clone(),
        kubernetes: rest.cluster.version.to_string(),
        taken_at: planned_at.clone(),
        node: sources.keys.clone(),
        snapshot,
        files: Vec::new(),
    };
    let backup = Backup { manifest, files: fetch_keys(&ctx, &sources.keys).await?, configured: Configured::default() };
    Ok(RestoreSource { backup, snapshot: file })
}
