//! CoreDNS.

mod corefile;
pub(super) mod execute;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::control_plane::cluster::nodes_probe;
use crate::cluster::state::network::dns::{
    Author, CoreDns, Installed, corefile_probe, dns_probe, is_spread, without_credentials,
};
use crate::core::error::Result;
use crate::host::{Answer, Probe};

/// Move a pod of CoreDNS to another node when all its pods run on one node. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SpreadDns {
    /// How long the pods may take to become available, in seconds.
    pub timeout_s: u64,
}

#[async_trait]
impl Spec for SpreadDns {
    fn title(&self) -> String {
        "spread CoreDNS over the nodes".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![nodes_probe(), dns_probe()]
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        is_spread(answers)
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        execute::spread(ctx, host, self, notes).await
    }
}

/// Write the Corefile, and replace the pods of CoreDNS one at a time. The step runs on a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteCorefile {
    /// The new text.
    pub corefile: String,
    /// The DNS domain of the cluster.
    pub domain: String,
    /// Which Corefile the step replaces. Any other stays.
    pub replaces: Replaces,
    /// How long the new pods may take to become available, in seconds.
    pub timeout_s: u64,
}

/// Which Corefile is replaced. Each value includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replaces {
    /// One that provision wrote.
    Own,
    /// That of kubeadm, while no pod of CoreDNS is ready.
    FailingDefault,
    /// That of kubeadm.
    Default,
    /// One that provision wrote and a user edited.
    Edited,
    /// Every Corefile.
    Any,
}

impl WriteCorefile {
    /// Whether the action has something to do in a cluster with this CoreDNS.
    pub(crate) fn changes(&self, now: &Installed) -> bool {
        let needed = match now.author(&self.domain) {
            Author::Provision => Replaces::Own,
            Author::Kubeadm if now.ready == 0 => Replaces::FailingDefault,
            Author::Kubeadm => Replaces::Default,
            Author::UserAfterProvision => Replaces::Edited,
            Author::User => Replaces::Any,
        };
        self.replaces >= needed && (now.corefile() != self.corefile || now.is_rolling())
    }

    /// The current text, if there is one, and the new text, as a plan shows them.
    pub(crate) fn texts(&self, answers: &[Answer]) -> (Option<String>, String) {
        (installed(answers).map(|now| without_credentials(now.corefile())), without_credentials(&self.corefile))
    }
}

fn installed(answers: &[Answer]) -> Option<Installed> {
    match CoreDns::read(answers.first()?) {
        CoreDns::Installed(now) => Some(now),
        CoreDns::Absent | CoreDns::Unknown => None,
    }
}

#[async_trait]
impl Spec for WriteCorefile {
    fn title(&self) -> String {
        "write the Corefile and restart CoreDNS".to_owned()
    }
    fn probes(&self) -> Vec<Probe> {
        vec![corefile_probe()]
    }
    fn is_done(&self, _: &Answer, answers: &[Answer]) -> bool {
        installed(answers).is_some_and(|now| !self.changes(&now))
    }
    fn difference(&self, answers: &[Answer]) -> Option<String> {
        let now = installed(answers)?;
        if matches!(now.author(&self.domain), Author::User | Author::UserAfterProvision) {
            return Some("this REPLACES an edited Corefile, of which the ConfigMap keeps a copy".into());
        }
        now.is_rolling().then(|| "an earlier rollout did not finish".into())
    }
    fn last_seen(&self, answers: &[Answer]) -> Option<String> {
        Some(self.texts(answers).0.unwrap_or_else(|| "no Corefile".into()))
    }
    async fn execute(&self, ctx: &Context, host: &str, notes: Notes<'_>) -> Result<()> {
        corefile::write(ctx, host, self, notes).await
    }
}
