//! Whether etcd can spare a host. One that is out for a repair may be turned off at any moment, so it does not count.

use super::site::Site;
use crate::action::Impact;
use crate::cluster::state::etcd::space::member_hosts;
use crate::cluster::state::nodes::repair::Repair;
use crate::core::Reading;
use crate::core::error::{Error, Result};
use crate::plan::Step;

/// The control plane or host of etcd, other than `host`, that is out for a repair.
fn other_in_repair<'a>(site: &Site<'a>, host: &str) -> Option<&'a str> {
    let Site { inv, facts, .. } = *site;
    let Reading::Known(nodes) = &facts.nodes else { return None };
    let is_essential = |name: &str| inv.hosts.iter().any(|host| host.name == name) && !inv.may_skip(name);

    let mut others = nodes.iter().filter(|other| is_essential(host) && other.name != host && is_essential(&other.name));
    others.find(|other| Repair::of(other).is_some()).map(|other| other.name.as_str())
}

/// For a host that leaves for good: the quorum is checked with the members that remain.
///
/// Errors (`Refused`): another control plane is out for a repair, and this one still serves.
pub(in crate::ops) fn refuse_during_repair(site: &Site<'_>, host: &str) -> Result<()> {
    let is_ill =
        matches!(&site.facts.members, Reading::Known(members) if members.names(false).any(|name| name == host));
    let is_ready =
        matches!(&site.facts.nodes, Reading::Known(nodes) if nodes.named(host).is_some_and(|node| node.ready));
    let has_member = member_hosts(site.inv).iter().any(|member| member.name == host);
    let is_down = if has_member { is_ill } else { !is_ready };

    let Some(other) = other_in_repair(site, host).filter(|_| !is_down) else { return Ok(()) };

    let message = format!("{other} is out for a repair, so the cluster cannot spare this host; nothing was changed");
    Err(Error::refused(message).on(host).hint(format!("run `provision node uncordon {other}` first")))
}

/// For a host that is turned off, and returns.
///
/// Errors (`Refused`): another member of etcd is out for a repair, or is not known to be healthy.
pub(in crate::ops) fn refuse_unless_spared(site: &Site<'_>, host: &str) -> Result<()> {
    refuse_during_repair(site, host)?;

    let hosts = member_hosts(site.inv);
    if hosts.len() < 2 || hosts.iter().all(|member| member.name != host) {
        return Ok(());
    }
    let why = match &site.facts.members {
        Reading::Unknown(_) => "etcd does not answer".to_owned(),
        Reading::Known(members) => match members.names(false).find(|name| *name != host) {
            Some(other) => format!("etcd's member {other} is not healthy"),
            None => return Ok(()),
        },
    };
    Err(Error::refused(format!("{why}, so etcd cannot spare this host; nothing was changed"))
        .on(host)
        .hint("repair etcd first (see `provision status`); the host of the only unhealthy member may reboot alone"))
}

/// The warning for steps that restart a part of a control plane while another one is out for a repair. They check the
/// health of etcd themselves.
pub(super) fn repair_warning(site: &Site<'_>, steps: &[Step]) -> Option<String> {
    let mut restarts = steps.iter().filter(|step| step.action.impact() >= Impact::Host);
    let other = restarts.find_map(|step| other_in_repair(site, &step.host))?;

    Some(format!("{other} is out for a repair: keep it running during this change, or the API may stop"))
}
