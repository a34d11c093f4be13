//! The steps that take over the etcd that Kubespray or KubeKey installed as a unit on control planes: with its CA and its
//! data, after a snapshot, one member at a time. Pure.

use super::external::{health, service};
use crate::action::{self, Action};
use crate::bundle::ArtifactKind;
use crate::cluster::facts::Facts;
use crate::cluster::state::EtcdHost;
use crate::core::error::{Error, Result};
use crate::core::node_paths::{SITE_ETCD_CA, SNAPSHOT_DIR};
use crate::core::version::Release;
use crate::core::{Digest, PhaseId};
use crate::inventory::{Inventory, Node};
use crate::plan::desired::{Desired, When};
use crate::plan::input::Input;
use crate::plan::model::{Step, StepId};
use crate::plan::steps::Steps;

/// A host of `[etcd] hosts` with its state.
type Member = (Node, EtcdHost);

/// All steps of etcd while one of its members is still that of the other tool, and `None` otherwise.
///
/// Errors (`Refused`): the plan would change more than the unit of the members.
pub(in crate::plan) fn takeover_steps(input: &Input<'_>, barrier: &[StepId]) -> Result<Option<Vec<Desired>>> {
    let inv = input.inv;
    let with_state = |node: Node| {
        let mut state = input.facts.hosts.get(&node.name).and_then(|host| host.etcd.clone()).unwrap_or_default();
        // The etcd on any other host may be that of another cluster.
        state.site = state.site.filter(|_| inv.adopt.contains_key(&node.name));
        (node, state)
    };
    let members: Vec<Member> = inv.etcd_nodes().into_iter().map(with_state).collect();
    if members.iter().all(|(_, state)| state.site.is_none()) {
        return Ok(None);
    }
    let ca = checked_ca(input, &members)?;
    let mut steps = Steps::following(barrier);
    steps.etcd_identities(inv, Some(&ca));
    steps.etcd_clients(inv, Some(&ca), &When::Drift);
    for (node, _) in members.iter().filter(|(_, state)| state.site.is_none() && !state.active) {
        steps.etcd(&node.name, "service", service(), "the etcd member must run", When::Drift);
    }
    let name = |(node, state): &Member| state.site.as_ref().map_or(&node.name, |site| &site.name).clone();
    let mut names: Vec<String> = members.iter().map(name).collect();
    let mut is_saved = members.iter().any(|(_, state)| state.unit);
    for (at, (node, state)) in members.iter().enumerate() {
        let Some(site) = &state.site else { continue };
        let host = &node.name;
        let with_move = || When::AlwaysWith(vec![StepId::new(PhaseId::Etcd, host, "take-over")]);
        // An interrupted takeover has stopped this member, and only its end repairs that.
        if site.active || !state.unit {
            let why = "all etcd members must be healthy before one restarts";
            steps.etcd(host, "health-before", health(names.clone(), input), why, with_move());
        }
        if !std::mem::replace(&mut is_saved, true) {
            let snapshot =
                Action::EtcdSnapshot(action::EtcdSnapshot { path: format!("{SNAPSHOT_DIR}/before-takeover.db") });
            steps.etcd(host, "snapshot", snapshot, "the data of etcd can be restored from this snapshot", When::Drift);
        }
        steps.etcd_initial(inv, node, When::Drift);
        steps.etcd_unit(inv, node)?;
        let action = action::TakeOverEtcd { member: site.name.clone(), timeout_s: inv.upgrade.gate_timeout_s };
        steps.etcd(host, "take-over", Action::TakeOverEtcd(action), "[etcd] hosts lists this host", When::Drift);
        names[at].clone_from(host);
        steps.etcd(host, "health-after", health(names.clone(), input), "all etcd members must be healthy", with_move());
    }
    steps.etcd_formed(inv);
    Ok(Some(steps.into_desired()))
}

/// The steps that end the takeovers in which neither unit runs. They need no API, which may depend on these members.
#[must_use]
pub fn interrupted_takeover_steps(inv: &Inventory, facts: &Facts) -> Vec<Step> {
    let mut steps = Steps::default();
    for (host, site) in facts.interrupted_takeovers(inv) {
        let action = action::TakeOverEtcd { member: site.name.clone(), timeout_s: inv.upgrade.gate_timeout_s };
        steps.add(PhaseId::Etcd, host, "take-over", Action::TakeOverEtcd(action), "its takeover was interrupted");
    }
    steps.all
}

/// The digest of the CA of the members, when nothing prevents the takeover.
fn checked_ca(input: &Input<'_>, members: &[Member]) -> Result<Digest> {
    let refused =
        |why: String| Error::refused(format!("the takeover of etcd is refused, because {why}; nothing was changed"));
    let minor = |text: &str| text.parse::<Release>().ok().map(|release| (release.major(), release.minor()));
    for (node, state) in members {
        if state.site.is_none() && !state.data {
            return Err(refused(format!("{} has no member that provision can take over", node.name))
                .hint(format!("remove {} from [etcd] hosts, and add it again after the takeover", node.name)));
        }
        let arch = input.facts.hosts.get(&node.name).and_then(|host| host.arch());
        let new = arch.and_then(|arch| input.parts.find(ArtifactKind::Archive, "etcd", arch));
        if let Some((has, new)) = state.version.as_ref().zip(new).filter(|(has, new)| minor(has) != minor(&new.version))
        {
            return Err(refused(format!("{} runs etcd {has}, and the bundle has {}", node.name, new.version)).hint(
                format!("set version = \"{has}\" in [etcd], build the bundle again, and upgrade after the takeover"),
            ));
        }
    }
    if !input.upgrading.is_empty() || !input.new_runtime.is_empty() || !input.updates.is_empty() {
        return Err(refused("the plan also upgrades nodes".into())
            .hint("apply the versions and packages that the nodes have first, and upgrade after the takeover"));
    }
    let ca = members.iter().find_map(|(_, state)| state.site.as_ref()?.ca.clone());
    ca.or_else(|| members.iter().find_map(|(_, state)| state.ca.clone())).ok_or_else(|| {
        refused("no member has the key of its CA".into())
            .hint(format!("copy the key to {} on one of them", SITE_ETCD_CA[1]))
    })
}
