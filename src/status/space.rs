//! The space of etcd's database, and its alarms.

use std::collections::BTreeSet;

use serde::Serialize;

use super::input::StatusInput;
use crate::bundle::human;
use crate::cluster::state::etcd_space::{Alarm, EtcdSpace, MemberSpace, client_url, member_hosts};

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

/// `None` when no member reported its space.
pub(super) fn space(seen: &StatusInput<'_>) -> Option<Space> {
    let (mut alarms, mut members) = (BTreeSet::new(), Vec::<(String, MemberSpace)>::new());
    for node in member_hosts(seen.inv) {
        let answer = seen.answers.get(&node.name).and_then(|all| all.get(&EtcdSpace::own_probe(&node)));
        let Some(mut found) = answer.and_then(|answer| EtcdSpace::read(answer).ok()) else { continue };
        members.extend(found.members.remove(&client_url(&node)).map(|own| (node.name, own)));
        alarms.append(&mut found.alarms);
    }
    let (host, own) = members.into_iter().rev().max_by_key(|(_, own)| (percent(own.size, own.quota), own.size))?;
    let quota_bytes = own.quota.filter(|quota| *quota != u64::MAX);
    Some(Space { host, bytes: own.size, in_use_bytes: own.in_use, quota_bytes, alarms })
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
