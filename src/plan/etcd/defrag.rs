//! The steps that defragment etcd: one member at a time, the leader last. Pure.

use crate::action::{Action, CompactEtcd, DefragmentEtcd, DisarmEtcd, WaitEtcdQuorum};
use crate::cluster::state::etcd::space::{client_url, member_hosts};
use crate::core::PhaseId;
use crate::inventory::{EtcdMode, Inventory};
use crate::plan::model::Plan;
use crate::plan::steps::Steps;

const PHASE: PhaseId = PhaseId::Defragment;

/// The plan for an etcd whose leader is on the host `leader`. With `is_full`, it also ends the alarm NOSPACE. It names no
/// sizes, because they change between the approval of a plan and its execution.
#[must_use]
pub fn defrag_plan(inv: &Inventory, leader: &str, is_full: bool) -> Plan {
    let mut members = member_hosts(inv);
    let wait = WaitEtcdQuorum { urls: members.iter().map(client_url).collect(), timeout_s: inv.verify.timeout_s };
    let dir = if inv.etcd.mode == EtcdMode::Stacked { "/var/lib/etcd" } else { "/var/lib/provision-etcd" };
    members.sort_by_key(|node| node.name == leader);
    let mut steps = Steps::default();
    for node in &members {
        let (name, url) = (&node.name, client_url(node));
        if is_full {
            let compact = Action::CompactEtcd(CompactEtcd { url: url.clone() });
            steps.add(PHASE, name, "compact", compact, "the quota is full, so the API servers cannot compact");
        }
        let why = "a member serves no request during its defragmentation, so all others must serve";
        steps.add(PHASE, name, "before", Action::WaitEtcdQuorum(wait.clone()), why);
        let why = if name == leader { "the leader comes last" } else { "free pages count against the quota" };
        steps.add(PHASE, name, "defragment", Action::DefragmentEtcd(DefragmentEtcd { url, dir: dir.into() }), why);
    }
    // The host of these steps does not depend on the leader, so a saved plan covers them after an election.
    if let Some(first) = member_hosts(inv).first() {
        steps.add(PHASE, &first.name, "after", Action::WaitEtcdQuorum(wait), "all members must serve again");
        if is_full {
            let disarm = Action::DisarmEtcd(DisarmEtcd { url: client_url(first) });
            steps.add(PHASE, &first.name, "disarm", disarm, "etcd refuses writes until then");
        }
    }
    let alone = "etcd has fewer than three members, so the API does not answer while one is defragmented";
    let warnings = (members.len() < 3).then(|| alone.to_owned()).into_iter().collect();
    Plan { warnings, ..Plan::of(&inv.cluster.name, steps.all) }
}
