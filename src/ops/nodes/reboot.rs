//! Reboots nodes without an outage.

use std::collections::BTreeSet;

use async_trait::async_trait;

use crate::action::Action;
use crate::cluster::facts::observe;
use crate::cluster::kubeadm::NodeObject;
use crate::cluster::state::{is_marked, plain_version};
use crate::core::error::{Error, Result};
use crate::core::node_paths::{REBOOT_DUE, REBOOTING};
use crate::core::ranges::compress;
use crate::host::{Answer, Probe};
use crate::inventory::{Inventory, Role};
use crate::ops::driver::exercise::refuse_restoring;
use crate::ops::driver::quorum::{refuse_during_repair, refuse_unless_spared};
use crate::ops::earlier_change::refuse_earlier_change;
use crate::ops::pending::ApiServers;
use crate::ops::{Consent, Env, Hosts, Need, Operation, Progress, Run, Site};
use crate::plan::{Plan, Reboots, Step, reboot_steps};

/// How long the mark of an interrupted run counts, in seconds. Later, the user wants another reboot.
const CONTINUES_S: u64 = 24 * 3600;

/// The nodes of a reboot that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebooted {
    /// Those that this run has rebooted.
    pub now: Vec<String>,
    /// Those that an interrupted run has rebooted, and this one only checked.
    pub earlier: Vec<String>,
}

/// How far an interrupted run of the same command has come.
#[derive(Default)]
struct Interrupted {
    begun: BTreeSet<String>,
    rebooted: BTreeSet<String>,
}

/// `provision node reboot`
pub struct Reboot {
    names: BTreeSet<String>,
    timeout_s: u64,
}

impl Reboot {
    /// The reboot of the nodes that these words select.
    ///
    /// Errors (`Invalid`): they select no node.
    pub fn new(inv: &Inventory, words: &[String], timeout_s: u64) -> Result<Self> {
        let mut names = inv.select(words)?;
        names.retain(|name| inv.hosts.iter().any(|host| host.name == *name && host.role != Role::Etcd));
        if names.is_empty() {
            return Err(Error::invalid("a host that runs only etcd is no node; nothing was changed").hint(
                "reboot such hosts yourself, one at a time, while `provision status` shows that etcd is healthy",
            ));
        }
        Ok(Self { names, timeout_s })
    }

    fn present(&self, inv: &Inventory) -> Vec<String> {
        self.names.iter().filter(|name| !inv.skips(name)).cloned().collect()
    }

    /// The content of the marks. Only a command for the same hosts continues with them.
    fn mark(&self) -> String {
        format!("node reboot {}\n", compress(self.names.iter().map(String::as_str)))
    }

    /// Reads the marks on these hosts.
    async fn interrupted(&self, site: &Site<'_>, names: &[String]) -> Result<Interrupted> {
        let probes = [Probe::Content(REBOOTING.into()), Probe::File(REBOOT_DUE.into())];
        let asked = names.iter().map(|name| (name.clone(), probes.to_vec())).collect();
        let (own, mut interrupted) = (self.mark(), Interrupted::default());
        for (name, answers) in observe(site.hosts, &asked, site.env.probing.concurrency).await? {
            let [mark, due] = probes.each_ref().map(|probe| match answers.get(probe) {
                Some(Answer::File(file)) => Ok(Some(file)),
                Some(Answer::Absent) => Ok(None),
                _ => Err(Error::failed(
                    "failed to read whether an earlier run has rebooted the host; nothing was changed",
                )
                .on(&name)
                .hint("run the command again")),
            });
            let (mark, is_due) = (mark?, due?.is_some());
            let now_s = site.facts.hosts.get(&name).and_then(|host| u64::try_from(host.now_s).ok()).unwrap_or(0);
            let is_begun = mark.is_some_and(|mark| {
                let is_recent = now_s.saturating_sub(mark.mtime_us / 1_000_000) < continues_s(site);
                is_recent && mark.content.as_deref() == Some(own.as_bytes())
            });
            if is_begun || site.progress == Progress::Closing {
                interrupted.rebooted.extend((!is_due).then(|| name.clone()));
                interrupted.begun.insert(name);
            }
        }
        Ok(interrupted)
    }
}

#[async_trait(?Send)]
impl Operation for Reboot {
    type Planned = Rebooted;
    type Done = Rebooted;

    fn command(&self) -> &'static str {
        "node reboot"
    }

    fn arguments(&self) -> Vec<String> {
        vec![
            compress(self.names.iter().map(String::as_str)).replace(", ", " "),
            format!("--timeout {}", self.timeout_s),
        ]
    }

    fn consent(&self, _: &Inventory) -> Consent {
        Consent::yes("reboots hosts")
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        let mut nodes = inv.nodes();
        nodes.retain(|node| node.role.is_control_plane() || self.names.contains(&node.name));
        env.connect_fleet(inv, &nodes, Need::Needed).await
    }

    fn need(&self, worker: &str) -> Need {
        if self.names.contains(worker) { Need::Needed } else { Need::Untouched }
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Rebooted>)> {
        let Site { inv, facts, .. } = *site;
        refuse_restoring(facts)?;
        let status = "`provision status` shows the state of each host";
        let api_host = facts.api_host.as_deref();
        let api_host =
            api_host.ok_or_else(|| Error::refused("no control plane answers; nothing was changed").hint(status))?;
        let (names, nodes) = (self.present(inv), facts.nodes.require()?);
        let Interrupted { begun, rebooted } = &self.interrupted(site, &names).await?;

        // A node may wait for its turn in an upgrade. The reboot must not end a turn that `apply` has begun.
        let is_upgrading = ApiServers::of(inv, facts) != ApiServers::Unchanged;
        let awaits_turn = |node: &NodeObject| is_upgrading && (!is_marked(node) || begun.contains(&node.name));
        let is_fit =
            |node: &NodeObject| plain_version(&node.kubelet_version) == inv.version_name() || awaits_turn(node);
        for name in &names {
            let is_ours = facts.hosts.get(name).is_some_and(|h| h.state.claim.as_ref() == Some(&inv.cluster.name));
            if !is_ours || !nodes.named(name).is_some_and(is_fit) {
                let message = "the host is not a node with the version of the inventory; nothing was changed";
                return Err(Error::refused(message).on(name).hint("run `provision apply` first"));
            }
        }
        refuse_earlier_change(site, names.iter()).await?;

        let mut own = inv.clone();
        own.selection.limit_to(self.names.clone());
        let inv = &own;
        let (mark, timeout_s) = (&self.mark(), self.timeout_s);
        let steps = reboot_steps(&Reboots { inv, facts, nodes, api_host, mark, begun, rebooted, timeout_s });
        refuse_loss_of_quorum(site, &steps)?;
        let mut plan = Plan::of(&inv.cluster.name, steps);
        if !rebooted.is_empty() {
            plan.warnings.push(format!(
                "an interrupted run of this command has rebooted {}; this run completes it, and only the next one reboots these hosts again",
                compress(rebooted.iter().map(String::as_str))
            ));
        }
        let (earlier, now) = names.iter().cloned().partition(|name| rebooted.contains(name));
        Ok((plan, (!names.is_empty()).then_some(Rebooted { now, earlier })))
    }

    fn question(&self, _: &Site<'_>, plan: &Plan, _: &Rebooted) -> Option<String> {
        Some(format!("Reboot these nodes of cluster {}?", plan.cluster))
    }

    fn may_pause(&self) -> bool {
        true
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, nodes: Rebooted) -> Result<Rebooted> {
        let closing = nodes.now.len() + nodes.earlier.len();
        run.execute_marked(run.context(run.site.inv), plan, closing).await.map(|()| nodes)
    }
}

/// A saved plan that has begun continues in its next window, however late that is.
fn continues_s(site: &Site<'_>) -> u64 {
    let saved = site.saved.filter(|_| site.progress != Progress::New).and_then(|plan| plan.subject.as_ref()?.saved);
    let age_s = saved.and_then(|saved| u64::try_from((site.env.now() - saved).num_seconds()).ok());

    CONTINUES_S.saturating_add(age_s.unwrap_or(0))
}

/// Errors (`Refused`): etcd cannot spare one of its hosts that reboots. A wait for etcd precedes all but the first.
fn refuse_loss_of_quorum(site: &Site<'_>, steps: &[Step]) -> Result<()> {
    let mut is_checked = false;
    for step in steps {
        match step.action {
            Action::WaitEtcdMembers(_) => is_checked = true,
            Action::Reboot(_) if is_checked => refuse_during_repair(site, &step.host)?,
            Action::Reboot(_) => refuse_unless_spared(site, &step.host)?,
            _ => {}
        }
    }
    Ok(())
}
