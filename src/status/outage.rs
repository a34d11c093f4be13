//! The cause of an outage of the API, and the next command.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Serialize;

use super::input::StatusInput;
use crate::cluster::facts::remedy_of_silence;
use crate::cluster::kubeadm::MemberState;
use crate::cluster::state::control_plane::vitals::{Vitals, Voters};
use crate::cluster::state::etcd::space::member_hosts;
use crate::inventory::Node;

/// Why the API answers no control plane, or not all with the same data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Outage {
    pub cause: String,
    /// What the operator does next.
    pub next: String,
}

impl Outage {
    fn new(cause: impl Into<String>, next: impl Into<String>) -> Self {
        Self { cause: cause.into(), next: next.into() }
    }
}

/// `None` when the API of one cluster answers, and for a cluster that is stopped or not installed.
pub(super) fn outage(seen: &StatusInput<'_>) -> Option<Outage> {
    let StatusInput { inv, facts, .. } = *seen;
    if let Some(split) = facts.split(inv) {
        return Some(Outage::new(split.cause(), split.remedy()));
    }
    if facts.api_host.is_some() || facts.stopped(inv).is_some() {
        return None;
    }

    let answers_only_ssh = |name: &&String| !facts.hosts.contains_key(*name) && !inv.may_skip(name);
    if let Some(name) = seen.answers.keys().find(answers_only_ssh) {
        let cause = format!("{name} runs and cannot be probed, so the state of etcd is unknown");
        return Some(Outage::new(cause, format!("repair the login to {name}, and run `provision status` again")));
    }

    if inv.control_planes().iter().all(|node| !facts.hosts.contains_key(&node.name)) {
        let next = "check their power and your network; if all are lost, list new hosts, and run `provision etcd restore BACKUP`";
        return Some(Outage::new("no control plane answers over SSH", next));
    }
    if let Some(rebuild) = facts.rebuild(inv) {
        return Some(Outage::new(rebuild.unfinished(), rebuild.remedy()));
    }
    if !facts.hosts.values().any(|host| host.has_joined(inv)) {
        return None;
    }
    if let Some(remedy) = remedy_of_silence(inv, facts) {
        return Some(Outage::new("certificates of the control planes have expired", remedy));
    }
    if let Some((name, _)) = facts.interrupted_takeovers(inv).next() {
        return Some(Outage::new(format!("the takeover of etcd on {name} was interrupted"), "run `provision apply`"));
    }

    of_etcd(seen).or_else(|| {
        let next =
            "run `provision plan`: it shows a broken endpoint; or read `journalctl -u kubelet` on a control plane";
        Some(Outage::new(format!("the API does not answer at {}", inv.api_endpoint().authority()), next))
    })
}

/// `None` unless a member is stopped that listens on an address which its host no longer has.
fn of_new_addresses(seen: &StatusInput<'_>, vitals: &BTreeMap<IpAddr, Vitals>) -> Option<Outage> {
    let moved = |node: &Node| {
        let former = vitals.get(&node.address)?.listens.filter(|address| !address.is_unspecified())?;
        let has_it =
            former == node.address || seen.facts.hosts.get(&node.name)?.addresses.contains(&former.to_string());
        (!has_it).then(|| format!("{} had {former}", node.name))
    };
    let moved: Vec<String> = member_hosts(seen.inv).iter().filter_map(moved).collect();

    let members: Vec<String> = member_hosts(seen.inv).into_iter().map(|node| node.name).collect();
    let next = format!(
        "give the hosts their former addresses; or, to keep the new ones, run `provision etcd recover --gone {}`",
        members.join(",")
    );
    (!moved.is_empty())
        .then(|| Outage::new(format!("etcd cannot start on hosts with new addresses: {}", moved.join(", ")), next))
}

/// `None` when a member has a leader, or the state of the members is unknown.
fn of_etcd(seen: &StatusInput<'_>) -> Option<Outage> {
    let hosts = member_hosts(seen.inv);
    let mut vitals = BTreeMap::new();
    for node in hosts.iter().filter(|node| seen.facts.hosts.contains_key(&node.name)) {
        vitals.insert(node.address, Vitals::read(seen.answers.get(&node.name)?.get(&Vitals::probe())?).ok()?);
    }
    if hosts.is_empty() || vitals.values().any(|host| host.member == MemberState::Led) {
        return None;
    }

    if let Some(outage) = of_new_addresses(seen, &vitals) {
        return Some(outage);
    }

    let listed = vitals.values().map(|host| &host.voters).find(|voters| !voters.is_empty()).cloned();
    let voters: Voters = listed.unwrap_or_else(|| hosts.into_iter().map(|node| (node.address, node.name)).collect());
    let (mut down, mut absent) = (Vec::new(), Vec::new());
    for (address, name) in &voters {
        let state = vitals.get(address).map(|host| &host.member);
        absent.extend(state.is_none().then_some(name.as_str()));
        down.extend(state.is_none_or(|state| *state == MemberState::Stopped).then_some(name.as_str()));
    }

    let (running, total) = (voters.len() - down.len(), voters.len());
    if running * 2 > total {
        let cause = format!("etcd runs on {running} of {total} members, and none reports a leader");
        return Some(Outage::new(cause, "check their disks, and the network between them at TCP port 2380"));
    }

    let command = match vitals.values().any(|host| host.has_data && !host.is_empty) {
        true if absent.is_empty() => "provision etcd recover".into(),
        true => format!("provision etcd recover --gone {}", absent.join(",")),
        false => "provision etcd restore BACKUP".into(),
    };
    let next = format!("start etcd on {}; if that is impossible, run `{command}`", down.join(", "));
    Some(Outage::new(format!("etcd has {running} of {total} members: no quorum"), next))
}
