//! Whether the answer to a query shows the state of its host. Without it, a step only seems to be needed.

use serde::de::IgnoredAny;

use super::addons::kubeadm_addons::AddonObjects;
use super::network::dns::{CoreDns, has_objects};
use super::{node_objects, node_state, upgrade_state};
use crate::cluster::api::items;
use crate::core::error::{Error, Result};
use crate::host::{Answer, Probe, Query};

/// Checks the answer to a probe.
///
/// Errors: its script failed or timed out, or printed something else than the readers of this query understand.
pub fn readable(probe: &Probe, answer: &Answer) -> Result<()> {
    let Probe::Shell(query, _) = probe else { return Ok(()) };
    let text = answer.output()?;
    let is_complete = match query {
        Query::Api => items::<IgnoredAny>(answer).is_ok(),
        Query::ClusterSettings => {
            let fields = answer.fields()?;
            ["cluster", "kubelet", "proxy"].iter().all(|key| fields.text(key).is_ok())
        }
        Query::Corefile => CoreDns::read(answer) != CoreDns::Unknown,
        Query::Dns => has_objects(text),
        Query::KubeadmAddons => AddonObjects::read(answer).is_ok(),
        Query::NodeState => node_state(answer).is_ok(),
        Query::Nodes => node_objects(answer).is_ok(),
        Query::OldPods => text.ends_with("end\n"),

        Query::Upgrade => upgrade_state(answer).is_ok(),
        _ => true,
    };
    if is_complete { Ok(()) } else { Err(Error::failed("the answer is incomplete")) }
}
