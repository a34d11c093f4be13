//! Refuses a reset that would cost etcd its quorum or its last data.

use crate::cluster::facts::HostFacts;
use crate::cluster::kubeadm::Members;
use crate::cluster::state::{etcd_probe, members_of_etcd};
use crate::core::error::{Error, Result};
use crate::inventory::{EtcdMode, Inventory};
use crate::ops::Site;
use crate::plan::{loses_quorum, unlisted};

/// Checks the reset of some hosts, in the order of `names`. `accepts_loss`: the state of etcd may be unknown.
pub(super) async fn check(site: &Site<'_>, names: &[String], accepts_loss: bool) -> Result<()> {
    let Site { inv, facts, .. } = *site;
    let Some(mut members) = members(site, names).await? else {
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
