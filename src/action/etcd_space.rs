//! The space of etcd's database.

mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::{Context, cluster};
use super::{Notes, Spec};
use crate::cluster::state::etcd::space::EtcdSpace;
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Discard the history of etcd, and wait until the member of this host has removed it from its database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CompactEtcd {
    /// The URL of the member.
    pub url: String,
}

#[async_trait]
impl Spec for CompactEtcd {
    fn title(&self) -> String {
        "compact etcd's history".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::compact(ctx, host, &self.url).await
    }
}

/// Rewrite the database of this host's member without its free pages. The member serves no request meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DefragmentEtcd {
    /// The URL of the member.
    pub url: String,
    /// The directory of its data.
    pub dir: String,
}

#[async_trait]
impl Spec for DefragmentEtcd {
    fn title(&self) -> String {
        "defragment etcd's database".to_owned()
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::defragment(ctx, host, self).await
    }
}

/// End the alarm NOSPACE, if every member has space below its quota.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DisarmEtcd {
    /// The URL of this host's member.
    pub url: String,
}

#[async_trait]
impl Spec for DisarmEtcd {
    fn title(&self) -> String {
        "disarm the alarm NOSPACE".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![EtcdSpace::probe(std::slice::from_ref(&self.url))]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        EtcdSpace::read(first).is_ok_and(|space| space.fault(&self.url).is_none() && space.alarms.is_empty())
    }
    async fn execute(&self, ctx: &Context, host: &str, _: Notes<'_>) -> Result<()> {
        execute::disarm(ctx, host, &self.url).await
    }
}

/// Wait until each of these members has a leader and serves reads. A full quota does not prevent that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitEtcdQuorum {
    /// The URLs of the members.
    pub urls: Vec<String>,
    /// The timeout in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for WaitEtcdQuorum {
    fn title(&self) -> String {
        format!("wait until {} of etcd's members serve", self.urls.len())
    }
    fn probes(&self) -> Vec<Probe> {
        vec![EtcdSpace::probe(&self.urls)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        EtcdSpace::read(first).is_ok_and(|space| self.urls.iter().all(|url| space.fault(url).is_none()))
    }
    fn last_seen(&self, answers: &[Answer]) -> Option<String> {
        let space = EtcdSpace::read(answers.first()?).ok()?;
        Some(self.urls.iter().map(|url| format!("{url} {}\n", space.fault(url).unwrap_or("serves"))).collect())
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        cluster::wait(ctx, host, self, "not all members of etcd serve", self.timeout_s, notes).await
    }
}
