//! The steps for kubelets that have lost their client certificate. Pure.

use crate::action::{Action, BootstrapKubelet};
use crate::cluster::facts::Facts;
use crate::cluster::state::Membership;
use crate::core::PhaseId;
use crate::inventory::Inventory;
use crate::plan::model::Step;
use crate::plan::steps::Steps;

/// A step for each such member, one after the other. With external CAs, the cluster cannot sign a request.
#[must_use]
pub fn bootstrap_steps(inv: &Inventory, facts: &Facts) -> Vec<Step> {
    let Some(through) = facts.api_host.as_ref().filter(|_| !inv.certificates.is_external()) else { return Vec::new() };
    let mut steps = Steps::default();
    for node in inv.nodes().iter().filter(|node| !inv.is_outside(&node.name)) {
        let has_lost = facts.hosts.get(&node.name).is_some_and(|host| host.state.lost_certificate);
        if has_lost && facts.membership(inv, node) == Membership::Member {
            let action = Action::BootstrapKubelet(BootstrapKubelet { through: through.clone() });
            steps.add(PhaseId::RenewWorker, &node.name, "bootstrap", action, "its client certificate is gone");
        }
    }
    steps.all
}
