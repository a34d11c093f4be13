//! Keeps a node out of service for a repair, and returns it to service.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::drain::applications::NodeTurn;
use super::drain::execute::{cancel, takes_turn_back, wait_for_successors};
use super::drain::marks::{self, Marks};
use super::execute::Context;
use super::{Notes, Spec};
use crate::cluster::state::control_plane::cluster::{node_object, node_probe};
use crate::cluster::state::is_marked;
use crate::cluster::state::nodes::repair::Repair;
use crate::core::error::Result;
use crate::core::state::user_and_host;
use crate::host::{Answer, Probe};

/// End the turn of a drained node when its applications run elsewhere, and leave it cordoned with the name of the user and
/// a reason. When they do not, the node is uncordoned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TakeOut {
    /// The name of the node object.
    pub node: String,
    /// The control plane that sends the requests.
    pub through: String,
    pub reason: String,
}

#[async_trait]
impl Spec for TakeOut {
    fn title(&self) -> String {
        format!("keep {} cordoned for its repair", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_probe(&self.node)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        let repair = node_object(first, &self.node).filter(|node| !is_marked(node)).as_ref().and_then(Repair::of);
        repair.is_some_and(|repair| repair.reason == self.reason)
    }
    fn through(&self) -> Option<&str> {
        Some(&self.through)
    }
    async fn execute(&self, ctx: &Context, _: &str, notes: Notes<'_>) -> Result<()> {
        let Self { node, through, reason } = self;
        let turn = NodeTurn { ctx, through, node, notes };
        match wait_for_successors(turn, &turn.record().await?).await {
            Err(error) if takes_turn_back(&error) => {
                cancel(turn, Marks::end_turn).await?;
                return Err(error.hint(format!("{node} is not taken out, and is schedulable again")));
            }
            other => other?,
        }

        let (user, machine) = user_and_host();
        let repair = Repair { by: format!("{user} on {machine}"), reason: reason.clone() };
        marks::edit(ctx, through, node, &format!("take {node} out"), &|marks| marks.take_out(&repair)).await
    }
}

/// Uncordon a node that was taken out, and remove the record of its repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BringBack {
    /// The name of the node object.
    pub node: String,
    /// The control plane that sends the request.
    pub through: String,
}

#[async_trait]
impl Spec for BringBack {
    fn title(&self) -> String {
        format!("uncordon {}", self.node)
    }
    fn probes(&self) -> Vec<Probe> {
        vec![node_probe(&self.node)]
    }
    fn is_done(&self, first: &Answer, _: &[Answer]) -> bool {
        node_object(first, &self.node).is_some_and(|node| !node.unschedulable)
    }
    fn through(&self) -> Option<&str> {
        Some(&self.through)
    }
    async fn execute(&self, ctx: &Context, _: &str, _: Notes<'_>) -> Result<()> {
        marks::edit(ctx, &self.through, &self.node, &self.title(), &Marks::bring_back).await
    }
}
