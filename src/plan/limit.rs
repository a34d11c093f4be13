//! The steps that `--limit` selects. Pure.

use std::collections::BTreeSet;

use super::model::{Plan, Step};
use super::nodes::absent::admits_hosts;
use crate::action::Action;
use crate::cluster::facts::NodeList;
use crate::core::PhaseId;
use crate::core::error::{Error, Result};
use crate::core::ranges::compress;
use crate::inventory::Inventory;

/// The steps for the selected hosts. Other workers only get the images that a change of the cluster needs on every node.
///
/// Errors (`Refused`): the selected hosts need a change of others.
pub fn limited(inv: &Inventory, nodes: &NodeList, steps: Vec<Step>) -> Result<Vec<Step>> {
    let Some(chosen) = inv.selection.limit() else { return Ok(steps) };
    let is_own = |step: &Step| step.nodes().iter().any(|name| chosen.contains(*name));
    let (own, others): (Vec<&Step>, Vec<&Step>) = steps.iter().partition(|step| is_own(step));
    let joins = own.iter().any(|step| matches!(step.action, Action::KubeadmJoin(_)));
    let comes_first = |step: &&&Step| match step.action {
        Action::KubeadmInit(_) | Action::UpgradeAddons(_) => true,
        Action::KubeadmUpgrade(ref upgrade) => upgrade.control_plane,
        Action::KubeadmJoin(ref join) => join.control_plane,
        _ => step.phase == PhaseId::Etcd && step.action.is_change() || joins && admits_hosts(nodes, step),
    };
    if let Some(first) = others.iter().find(comes_first).filter(|_| !own.is_empty()) {
        let hosts: BTreeSet<&str> = others.iter().filter(comes_first).map(|step| step.host.as_str()).collect();
        let message =
            format!("the hosts of --limit need a change of {} first, like \"{}\"", compress(hosts), first.title());
        let hint = match joins {
            true => "run the command without --limit: every node needs the routes and rules for a new host",
            false => "add `control-plane` to --limit",
        };
        return Err(Error::refused(format!("{message}; nothing was changed")).hint(hint));
    }
    let is_wide = own.iter().any(|step| matches!(step.phase, PhaseId::UpgradeControlPlane | PhaseId::Addons));
    let reads_settings = joins || own.iter().any(|step| matches!(step.action, Action::KubeletSettings(_)));
    let is_kept = |step: &Step| match step.action {
        _ if is_own(step) => true,
        Action::PutBlob(_) | Action::ImportImage(_) => is_wide,
        _ if step.phase == PhaseId::Registry => is_wide,
        Action::UploadSettings(_) => reads_settings,
        Action::ApproveServing(_) | Action::TestPodNetwork(_) => joins,
        _ => false,
    };
    Ok(Plan::of("", steps.clone()).only(is_kept).steps)
}
