//! What a control plane or a host of etcd reports within seconds, also in an outage. Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::Value;

use crate::cluster::kubeadm::{MemberState, host_of, member_state};
use crate::core::error::Result;
use crate::host::{Answer, Probe, Query};

/// The voting members of etcd by address, each with its name. A member that never started has its address as its name.
pub type Voters = BTreeMap<IpAddr, String>;

/// The answer to [`Vitals::probe`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vitals {
    /// Whether the API answers the host. `None` when the host has no credentials for it.
    pub api: Option<bool>,
    /// Whether the request to the API missed its short time limit, as it may on a busy host.
    is_late: bool,
    pub member: MemberState,
    /// Whether the host has a database of etcd.
    pub has_data: bool,
    /// Whether that database has no objects of Kubernetes.
    pub is_empty: bool,
    /// The list of its member. Empty when that does not answer.
    pub voters: Voters,
    /// The address on which its member would listen. `None` while that runs.
    pub listens: Option<IpAddr>,
}

impl Vitals {
    #[must_use]
    pub fn probe() -> Probe {
        Query::Vitals.probe(&[])
    }

    pub fn read(answer: &Answer) -> Result<Self> {
        let fields = answer.fields()?;
        fields.flag("running")?;
        Ok(Self {
            api: if fields.has("api", "none") { None } else { Some(fields.flag("api")?) },
            is_late: fields.has("late", "yes"),
            member: member_state(answer.output()?),
            has_data: fields.flag("data")?,
            is_empty: fields.has("empty", "yes"),
            voters: read_voters(&fields.optional("members").unwrap_or_default()),
            listens: fields.optional("listens").and_then(|url| host_of(&url).parse().ok()),
        })
    }
}

/// What the answers to [`Vitals::probe`] prove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// The API answers, or may only be slow, or an answer is unreadable.
    Nothing,
    /// The request of each control plane to the API has failed before its time limit.
    NoApi,
    /// The API answers no control plane, and the members of etcd are stopped or have no leader.
    NoQuorum,
}

impl Proof {
    pub fn of<'a>(answers: impl IntoIterator<Item = &'a Answer>) -> Self {
        let Ok(all) = answers.into_iter().map(Vitals::read).collect::<Result<Vec<_>>>() else { return Self::Nothing };
        if all.iter().any(|host| host.api == Some(true)) || all.iter().all(|host| host.api.is_none()) {
            return Self::Nothing;
        }

        let has = |state: MemberState| all.iter().any(|host| host.member == state);
        let is_stopped =
            all.iter().all(|host| host.member == MemberState::Stopped) && all.iter().any(|host| host.has_data);
        if is_stopped || has(MemberState::Leaderless) && !has(MemberState::Led) {
            return Self::NoQuorum;
        }
        if all.iter().any(|host| host.is_late) { Self::Nothing } else { Self::NoApi }
    }
}

/// Reads members in the JSON in which etcd stores them. A hint may have a name in a command, so only a plain one counts.
pub(in crate::cluster::state) fn read_voters(json: &str) -> Voters {
    let is_plain =
        |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    let mut voters = Voters::new();
    for member in serde_json::from_str::<Vec<Value>>(json).unwrap_or_default() {
        let address = member["peerURLs"][0].as_str().and_then(|url| host_of(url).parse::<IpAddr>().ok());
        let Some(address) = address.filter(|_| member["isLearner"] != true) else { continue };

        let known = voters.entry(address).or_insert_with(|| address.to_string());
        if let Some(name) = member["name"].as_str().filter(is_plain) {
            name.clone_into(known);
        }
    }
    voters
}
