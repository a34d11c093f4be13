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
    pub member: MemberState,
    /// Whether the host has a database of etcd.
    pub has_data: bool,
    /// The list of its member. Empty when that does not answer.
    pub voters: Voters,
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
            member: member_state(answer.output()?),
            has_data: fields.flag("data")?,
            voters: read_voters(&fields.optional("members").unwrap_or_default()),
        })
    }
}

/// Whether these answers to [`Vitals::probe`] show that the API answers no control plane. An unreadable one shows nothing.
pub fn is_outage<'a>(answers: impl IntoIterator<Item = &'a Answer>) -> bool {
    let all: Result<Vec<Option<bool>>> = answers.into_iter().map(|answer| Ok(Vitals::read(answer)?.api)).collect();
    all.is_ok_and(|all| all.contains(&Some(false)) && !all.contains(&Some(true)))
}

/// Reads members in the JSON in which etcd stores them. A hint may have a name in a command, so only a plain one counts.
pub(super) fn read_voters(json: &str) -> Voters {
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
