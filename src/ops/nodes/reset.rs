//! Uninstalls Kubernetes from hosts.

mod quorum;

use async_trait::async_trait;

use crate::action::Action;
use crate::cluster::facts::{Contradiction, Facts, Mismatch};
use crate::cluster::state::Membership;
use crate::core::Reading;
use crate::core::error::{Error, Kind, Result};
use crate::inventory::{Inventory, Node};
use crate::ops::driver::quorum::refuse_during_repair;
use crate::ops::{Consent, Env, Hosts, Need, Operation, Run, Site, Triage};
use crate::plan::{Drains, Plan, reset_plan};

/// `provision reset`. Its result is the names of the hosts.
pub struct Reset {
    names: Vec<String>,
    all: bool,
    /// Whether a host may be a node of another cluster with the same name.
    pub allow_other_ca: bool,
    /// Whether a member of etcd is reset although the others may need it.
    pub force_data_loss: bool,
    /// Whether the pods of a node that serves end without a drain.
    pub no_drain: bool,
}

impl Reset {
    /// The reset of these hosts, or with `None` of all.
    ///
    /// Errors (`Usage`): the inventory does not have one of them.
    pub fn new(inv: &Inventory, names: Option<&[String]>) -> Result<Self> {
        let mut chosen: Vec<String> = Vec::new();
        for name in names.map_or_else(|| inv.hosts.iter().map(|h| h.name.to_string()).collect(), <[String]>::to_vec) {
            if !inv.hosts.iter().any(|h| h.name == name) {
                return Err(Error::new(Kind::Usage, format!("host {name} is not in the inventory")));
            }
            chosen.extend(Some(name).filter(|name| !chosen.contains(name)));
        }
        refuse_skipped(inv, names.into_iter().flatten())?;
        Ok(Self { names: chosen, all: names.is_none(), allow_other_ca: false, force_data_loss: false, no_drain: false })
    }

    fn present(&self, inv: &Inventory) -> Vec<String> {
        self.names.iter().filter(|name| !inv.skips(name)).cloned().collect()
    }

    fn nodes(&self, inv: &Inventory) -> Vec<Node> {
        inv.machines().into_iter().filter(|node| self.names.contains(&node.name)).collect()
    }
}

#[async_trait(?Send)]
impl Operation for Reset {
    /// The hosts of a second cluster of etcd, which ends with the reset.
    type Planned = Vec<String>;
    type Done = Vec<String>;

    fn command(&self) -> &'static str {
        "reset"
    }

    fn arguments(&self) -> Vec<String> {
        let hosts = self.names.iter().map(|name| format!("--host {name}"));
        let mut arguments = if self.all { vec!["--all".into()] } else { Vec::from_iter(hosts) };
        arguments.extend(self.allow_other_ca.then(|| "--allow-other-ca".into()));
        arguments.extend(self.force_data_loss.then(|| "--force-data-loss".into()));
        arguments.extend(self.no_drain.then(|| "--no-drain".into()));
        arguments
    }

    fn consent(&self, inv: &Inventory) -> Consent {
        let name = if self.all { inv.cluster.name.clone() } else { self.names.join(",") };
        Consent { always: true, ..Consent::typed(name) }
    }

    fn runs_during_takeover(&self) -> bool {
        self.all
    }

    fn runs_while_stopped(&self) -> bool {
        true
    }

    async fn connect(&self, env: &Env, inv: &Inventory) -> Result<Hosts> {
        let nodes = self.nodes(inv);
        let mut hosts =
            if self.all { env.connect_fleet(inv, &nodes, Need::Needed).await } else { env.connect(&nodes).await }?;
        // The control planes that stay remove these nodes from the cluster, so provision connects to those that answer.
        let staying: Vec<Node> = inv.control_planes().into_iter().filter(|n| !self.names.contains(&n.name)).collect();
        hosts.extend(env.connect_some(&staying).await.0);
        Ok(hosts)
    }

    fn need(&self, _: &str) -> Need {
        if self.all { Need::Needed } else { Need::Untouched }
    }

    /// A control plane that stays and cannot be probed does not prevent the reset.
    async fn gather(&self, env: &Env, inv: &Inventory, hosts: &Hosts) -> Result<Facts> {
        let (facts, errors) = Triage::of(inv, hosts).await.gather(inv, env.probing.concurrency).await;
        errors
            .into_iter()
            .find(|e| e.host().is_none_or(|host| self.names.iter().any(|n| n == host)))
            .map_or(Ok(facts), Err)
    }

    fn accepts(&self, contradiction: &Contradiction) -> bool {
        match contradiction.kind {
            // The plan checks on which side of a split the hosts are.
            Mismatch::Address | Mismatch::Leftover | Mismatch::Etcd => true,
            Mismatch::Name | Mismatch::Role => self.all,
            Mismatch::Ca => self.allow_other_ca && self.names.contains(&contradiction.finding.host),
            Mismatch::Elsewhere => false,
        }
    }

    async fn plan(&self, site: &Site<'_>) -> Result<(Plan, Option<Vec<String>>)> {
        refuse_foreign(site.inv, site.facts, &self.nodes(site.inv))?;
        refuse_host_links(site.inv, site.facts, &self.nodes(site.inv))?;

        let names = self.present(site.inv);
        let ends_cluster = self.names.len() == site.inv.hosts.len();
        let abandoned = quorum::abandoned_side(site, &names, self.force_data_loss)?;
        let members: Vec<String> = names.iter().filter(|name| !abandoned.contains(name)).cloned().collect();
        let drains = to_drain(site, &names, &members).filter(|_| !self.no_drain);
        let mut plan = reset_plan(site.inv, &names, drains.as_ref());
        if ends_cluster {
            plan.warnings.extend(quorum::unlisted_members(site, self.force_data_loss)?);
        } else {
            quorum::refuse_during_restore(site, &members, self.force_data_loss)?;
            quorum::check(site, &members, &[names.clone(), abandoned.clone()].concat(), self.force_data_loss).await?;
            members.iter().filter(|_| !self.force_data_loss).try_for_each(|name| refuse_during_repair(site, name))?;
        }
        if self.no_drain {
            plan.warnings.push("--no-drain is given, so the pods end at once, and requests to them fail".into());
        }
        if !abandoned.is_empty() {
            plan.warnings.push(format!("what was written only to the etcd on {} is lost", abandoned.join(", ")));
        }
        for step in &mut plan.steps {
            if let Action::ResetHost(reset) = &mut step.action {
                let has_member =
                    site.inv.hosts.iter().any(|host| host.name == reset.node && site.inv.has_member_on(host));
                let stays = !ends_cluster && !abandoned.contains(&reset.node);
                reset.leaves_etcd_first = has_member && stays && !self.force_data_loss;
            }
        }

        for (name, host) in site.facts.hosts.iter().filter(|(name, _)| self.names.contains(name)) {
            let others = host.other_runtimes.keys().cloned().collect::<Vec<_>>().join(", ");
            if !others.is_empty() {
                plan.warnings.push(format!("{name} keeps what provision did not install, with its data: {others}"));
            }
        }
        Ok((plan, Some(abandoned)))
    }

    fn question(&self, site: &Site<'_>, _: &Plan, _: &Vec<String>) -> Option<String> {
        Some(format!("This removes Kubernetes and everything of provision from {}.", self.present(site.inv).join(", ")))
    }

    async fn execute(self, run: &Run<'_>, plan: &Plan, abandoned: Vec<String>) -> Result<Vec<String>> {
        let (mut inv, names) = (run.site.inv.clone(), self.present(run.site.inv));
        // With `--all` no control plane stays that could remove the nodes from the cluster, so the steps see none.
        if self.all {
            inv.hosts.retain(|h| names.first() == Some(&h.name));
        } else {
            // The steps must neither use the API of these hosts, nor keep their quorum.
            inv.hosts.retain(|host| !abandoned.contains(&host.name));
        }
        run.execute_in(run.context(&inv), plan).await.map(|()| names)
    }
}

/// Refuses a command that names a host which it must not contact.
pub(super) fn refuse_skipped<'a>(inv: &Inventory, names: impl IntoIterator<Item = &'a String>) -> Result<()> {
    names.into_iter().find_map(|name| inv.selection.skipped().get_key_value(name)).map_or(Ok(()), |(name, why)| {
        let hint = "remove `maintenance` from the host in the inventory, and run the command when the host answers";
        Err(Error::refused(format!("the host is skipped ({why}); nothing was changed")).on(name).hint(hint))
    })
}

/// Refuses a node of another cluster. Only that cluster's control planes can remove the node, and they are in another
/// inventory.
pub(in crate::ops) fn refuse_foreign(inv: &Inventory, facts: &Facts, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        if let Membership::Foreign(why) = facts.membership(inv, node)
            && facts.hosts.get(&node.name).is_some_and(|h| h.state.claim.is_some())
        {
            return Err(Error::refused(format!("the host is not reset: {why}"))
                .on(&node.name)
                .hint("use the inventory of that cluster"));
        }
    }
    Ok(())
}

/// Refuses a reset that would delete the interface with the address of its host.
pub(super) fn refuse_host_links(inv: &Inventory, facts: &Facts, nodes: &[Node]) -> Result<()> {
    let leftovers = inv.platform.leftovers();
    for node in nodes {
        let link = facts.hosts.get(&node.name).and_then(|host| host.interface_of.get(&node.address.to_string()));
        if let Some(link) = link.filter(|link| leftovers.has_link(link)) {
            let message = format!("a component lists the interface {link}, which has the address of the host");
            return Err(Error::refused(format!("{message}; nothing was changed"))
                .on(&node.name)
                .hint("remove the interface from `links` in [leaves] of the component"));
        }
    }
    Ok(())
}

/// The nodes among `names` that serve, and a control plane that stays and can drain them. `None` without the API.
fn to_drain<'a>(Site { inv, facts, .. }: &Site<'_>, names: &[String], members: &'a [String]) -> Option<Drains<'a>> {
    let Reading::Known(objects) = &facts.nodes else { return None };
    let serves = |name: &String| objects.named(name).is_some_and(|object| object.ready);

    let staying = inv.control_planes().into_iter().map(|node| node.name).filter(|name| !names.contains(name));
    let mut able = staying.filter(|name| facts.hosts.contains_key(name) && serves(name));
    let api_host = facts.api_host.clone().filter(|name| !names.contains(name)).or_else(|| able.next())?;

    Some(Drains { api_host, nodes: members.iter().filter(|name| serves(name)).collect() })
}
