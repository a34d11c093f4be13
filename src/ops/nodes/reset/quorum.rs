//! Refuses a reset that would cost etcd its quorum or its last data.

use crate::cluster::facts::HostFacts;
use crate::cluster::kubeadm::Members;
use crate::cluster::state::{etcd_probe, members_of_etcd};
use crate::core::error::{Error, Result};
use crate::inventory::{EtcdMode, Inventory};
use crate::ops::Site;
use crate::plan::{loses_quorum, unlisted};

/// When etcd forms two clusters: the hosts of those from which the reset takes a member.
///
/// Errors (`Refused`): the reset is of another host than one of a cluster that a recovery has replaced.
pub(super) fn abandoned_side(site: &Site<'_>, names: &[String], accepts_loss: bool) -> Result<Vec<String>> {
    let Some(split) = site.facts.split(site.inv) else { return Ok(Vec::new()) };
    let may_go = |name: &String| !split.recovered.contains(name) && !site.inv.may_skip(name);
    if !accepts_loss && (split.recovered.is_empty() || !names.iter().all(may_go)) {
        return Err(split.refusal());
    }

    let sides = split.others.into_iter().chain([split.recovered]);
    Ok(sides.filter(|side| side.iter().any(|name| names.contains(name))).flatten().collect())
}

/// Errors (`Refused`): a restore or a recovery has cleared one of the hosts, and no other control plane serves the cluster.
/// The copies on the host may be all that is left of the data and the CAs.
pub(super) fn refuse_during_restore(site: &Site<'_>, names: &[String], accepts_loss: bool) -> Result<()> {
    let Site { inv, facts, .. } = *site;
    let is_marked = |name: &&String| facts.hosts.get(*name).is_some_and(|host| host.state.restoring);
    let is_served = facts.api_host.as_ref().is_some_and(|name| !is_marked(&name) && !names.contains(name));
    let marked = names.iter().find(is_marked).filter(|_| !accepts_loss && !is_served);
    let Some((name, rebuild)) = marked.zip(facts.rebuild(inv)) else { return Ok(()) };

    Err(Error::refused(format!("{}, and the host may have the last data; nothing was changed", rebuild.unfinished()))
        .on(name)
        .hint(rebuild.remedy())
        .hint("to delete the data anyway, pass --force-data-loss"))
}

/// Checks the reset of some hosts, in the order of `names`. The control planes in `leaving` do not report the members.
/// `accepts_loss`: the state of etcd may be unknown.
pub(super) async fn check(site: &Site<'_>, names: &[String], leaving: &[String], accepts_loss: bool) -> Result<()> {
    let Site { inv, facts, .. } = *site;
    let Some(mut members) = members(site, leaving).await? else {
        let voter = names.iter().find(|name| facts.hosts.get(*name).is_some_and(|host| may_vote(inv, host)));
        return voter.filter(|_| !accepts_loss).map_or(Ok(()), |name| Err(unknown_quorum(name)));
    };

    for host in names.iter().filter_map(|name| inv.hosts.iter().find(|host| host.name == *name)) {
        let Some(member) = members.of(&host.name, Some(host.address)).cloned() else { continue };
        if !inv.has_member_on(host) && inv.etcd.is_ours() {
            return Err(Error::refused(
                "the host has a member of etcd, and the inventory has none on it; nothing was changed",
            )
            .on(host.name.as_str())
            .hint("correct [etcd] in the inventory"));
        }
        if !members.without(member.id).has_quorum() {
            return Err(loses_quorum(&host.name, &members, &member));
        }
        members.0.retain(|other| other.id != member.id);
    }
    Ok(())
}

/// The members of etcd, from a control plane that stays. Only such a one can remove a member.
async fn members(site: &Site<'_>, leaving: &[String]) -> Result<Option<Members>> {
    let Site { inv, facts, .. } = *site;
    for node in inv.control_planes().iter().filter(|node| inv.etcd.is_ours() && !leaving.contains(&node.name)) {
        if facts.hosts.get(&node.name).is_some_and(|host| host.has_name_of(inv))
            && let Ok(members) = members_of_etcd(&site.probes().probe(&node.name, etcd_probe()).await?)
        {
            return Ok(Some(members));
        }
    }
    Ok(None)
}

/// Whether the host has the data of a member that has been a part of the cluster's etcd.
fn may_vote(inv: &Inventory, host: &HostFacts) -> bool {
    let is_stacked =
        inv.etcd.mode == EtcdMode::Stacked && host.state.etcd_data && (host.has_joined(inv) || host.state.restoring);
    is_stacked || host.etcd.as_ref().is_some_and(|etcd| etcd.data && etcd.formed)
}

fn unknown_quorum(name: &str) -> Error {
    let message = "no control plane that stays reaches etcd, so etcd may need this member or its data";
    let recover = "if the quorum is lost for good, `provision etcd recover` rebuilds the cluster from this data";
    Error::refused(format!("{message}; nothing was changed"))
        .on(name)
        .hint(format!("run `provision status`; {recover}"))
        .hint("to delete the data anyway, pass --force-data-loss")
}

/// For a reset of all hosts, a warning for each member that it misses.
///
/// Errors (`Refused`): one is a control plane or a member of etcd, so the inventory has only a part of a serving cluster.
pub(super) fn unlisted_members(site: &Site<'_>, accepts_loss: bool) -> Result<Vec<String>> {
    let mut members = unlisted(site.inv, site.facts);
    members.retain(|member| site.facts.hosts.values().all(|host| !host.addresses.contains(&member.address)));

    if let Some(member) = members.iter().find(|member| member.controls && !accepts_loss) {
        return Err(Error::refused(format!(
            "the inventory does not list {member}, which would lose the rest of its cluster; nothing was changed"
        ))
        .hint("use the current inventory, or pass --force-data-loss"));
    }
    Ok(members.iter().map(|member| format!("{member} is not in the inventory, and is not reset")).collect())
}
