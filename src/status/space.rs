//! The space of etcd's database, and its alarms.

use std::collections::BTreeSet;

use serde::Serialize;

use super::input::StatusInput;
use crate::bundle::human;
use crate::cluster::facts::Facts;
use crate::cluster::state::etcd::space::{Alarm, EtcdSpace, MemberSpace, client_url, member_hosts};
use crate::inventory::{Inventory, Node};

/// From this share of the quota in percent, the database needs attention.
const TIGHT: u128 = 80;

/// The space of the member that is closest to its quota, and the alarms of all members. Sizes are in bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Space {
    pub host: String,
    /// The size of the database.
    pub bytes: u64,
    /// The part of it that a defragmentation keeps.
    pub in_use_bytes: u64,
    /// `None` when it is unknown or turned off.
    pub quota_bytes: Option<u64>,
    /// While there is one, etcd refuses writes.
    pub alarms: BTreeSet<Alarm>,
}

fn percent(size: u64, quota: Option<u64>) -> u128 {
    quota.and_then(|quota| (u128::from(size) * 100).checked_div(quota.into())).unwrap_or(0)
}

/// The hosts whose member of etcd should report its space: none in a stopped cluster.
pub(super) fn reporting(inv: &Inventory, facts: &Facts) -> Vec<Node> {
    if facts.stopped(inv).is_some() { Vec::new() } else { member_hosts(inv) }
}

/// The space, unless no member reported it, and the hosts whose member did not report it.
pub(super) fn space(seen: &StatusInput<'_>) -> (Option<Space>, Vec<String>) {
    let (mut alarms, mut members, mut unread) = (BTreeSet::new(), Vec::<(String, MemberSpace)>::new(), Vec::new());
    for node in reporting(seen.inv, seen.facts) {
        let answer = seen.answers.get(&node.name).and_then(|all| all.get(&EtcdSpace::own_probe(&node)));
        let mut found = answer.and_then(|answer| EtcdSpace::read(answer).ok()).unwrap_or_default();
        match found.members.remove(&client_url(&node)) {
            Some(own) => members.push((node.name, own)),
            None => unread.push(node.name),
        }
        alarms.append(&mut found.alarms);
    }
    let fullest = members.into_iter().rev().max_by_key(|(_, own)| (percent(own.size, own.quota), own.size));
    let space = fullest.map(|(host, own)| {
        let quota_bytes = own.quota.filter(|quota| *quota != u64::MAX);
        Space { host, bytes: own.size, in_use_bytes: own.in_use, quota_bytes, alarms }
    });
    (space, unread)
}

impl Space {
    pub(super) fn is_tight(&self) -> bool {
        percent(self.bytes, self.quota_bytes) >= TIGHT
    }

    pub(super) fn words(&self) -> String {
        let quota = self.quota_bytes.map_or_else(String::new, |quota| {
            format!(", {} % of the quota of {}", percent(self.bytes, Some(quota)), human(quota))
        });
        let words = format!("{} on {}, {} in use{quota}", human(self.bytes), self.host, human(self.in_use_bytes));
        let alarms: Vec<&str> = self.alarms.iter().map(|alarm| alarm.name()).collect();
        match alarms.is_empty() {
            false => format!("{words}; ALARM {}: no writes, run `provision etcd defrag`", alarms.join(", ")),
            true if self.is_tight() => format!("{words}; run `provision etcd defrag`"),
            true => words,
        }
    }
}
