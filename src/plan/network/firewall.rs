//! The steps that load or remove the firewall rules of the hosts: control planes and hosts of etcd one after the other,
//! then the workers. They come before a host joins, because the rules of the members must accept it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use crate::action;
use crate::action::Action;
use crate::action::relay::FEWEST_HOSTS;
use crate::cluster::facts::needed;
use crate::cluster::state::{Membership, firewall_rules, firewall_unit};
use crate::core::PhaseId;
use crate::core::error::Result;
use crate::core::node_paths::FIREWALL_UNIT_FILE;
use crate::inventory::{Inventory, Node};
use crate::plan::desired::{HostSteps, When};
use crate::plan::input::Input;
use crate::plan::model::StepId;

/// The maximum number of hosts that test connections to another one.
const MAX_TESTERS: usize = 8;
/// The maximum number of seconds after which a host restores its previous rules.
const MAX_UNDO_S: u64 = 90;

/// The hosts whose rules change one after the other, in their order.
pub(in crate::plan) fn in_turn(inv: &Inventory) -> Vec<String> {
    let (planes, others): (Vec<Node>, Vec<Node>) = inv.machines().into_iter().partition(|n| n.role.is_control_plane());
    planes.into_iter().chain(others.into_iter().filter(|n| !n.role.is_worker())).map(|n| n.name).collect()
}

fn rules_id(host: &str) -> StepId {
    StepId::new(PhaseId::Firewall, host, "rules")
}

/// Adds the steps of one host.
pub(in crate::plan) fn firewall(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) -> Result<()> {
    let inv = input.inv;
    site_firewall(input, node, steps);
    let Some(firewall) = inv.own_firewall() else {
        if input.facts.hosts.get(&node.name).is_some_and(|h| h.own_firewall) {
            let remove = Action::RemoveFirewall(action::RemoveFirewall {});
            steps.add(PhaseId::Firewall, "rules", remove, "the site writes the firewall rules of the hosts");
        }
        return Ok(());
    };
    let unit = action::WriteFile { path: FIREWALL_UNIT_FILE.into(), content: firewall_unit()?, mode: 0o644 };
    steps.add(PhaseId::Firewall, "unit", Action::WriteFile(unit), "the rules must be loaded at every boot");
    let member = input.facts.membership(inv, node) == Membership::Member;
    let load = Action::LoadFirewall(action::LoadFirewall {
        address: node.address.to_string(),
        rules: firewall_rules(inv, firewall, node)?,
        tests: tests(inv, node),
        through: input.facts.api_host.clone().filter(|_| member),
        undo_s: inv.verify.timeout_s.min(MAX_UNDO_S),
    });
    steps.add(PhaseId::Firewall, "rules", load, "the host must accept only the connections of [security.firewall]");
    let turns = in_turn(inv);
    let before = match turns.iter().position(|name| *name == node.name) {
        Some(turn) => turn.checked_sub(1).and_then(|previous| turns.get(previous)),
        None => turns.last(),
    };
    steps.after(before.map(|name| rules_id(name)));
    Ok(())
}

/// Adds the rules for firewalld or ufw before the distribution, because no other host reaches the relay without them.
/// That is a step only together with one of `installers`, the steps that need large blobs.
pub(in crate::plan) fn open_for_relays(
    input: &Input<'_>,
    node: &Node,
    installers: Vec<StepId>,
    steps: &mut HostSteps<'_>,
) {
    let inv = input.inv;
    if !inv.opens_host_firewall() || !inv.distribution.relay || inv.hosts.len() < FEWEST_HOSTS {
        return;
    }
    let Some(firewall) = input.facts.hosts.get(&node.name).and_then(|host| host.network.firewall) else { return };

    let open = action::OpenFirewall { firewall: Some(firewall), rules: firewall.rules(inv, node) };
    steps.add(PhaseId::Prepare, "firewall", Action::OpenFirewall(open), "other hosts may fetch blobs from the host");
    steps.when(When::OnlyWith(installers));
}

/// Adds the step for firewalld or ufw. It closes nothing that the inventory needs, so the hosts do not take turns.
fn site_firewall(input: &Input<'_>, node: &Node, steps: &mut HostSteps<'_>) {
    let Some(programs) = input.facts.hosts.get(&node.name).map(|host| &host.network) else { return };
    let firewall = programs.firewall.filter(|_| input.inv.opens_host_firewall());
    if firewall.is_some() || programs.own_rules {
        let rules = firewall.map(|firewall| firewall.rules(input.inv, node)).unwrap_or_default();
        let why = if firewall.is_some() { "hosts and pods must reach the host" } else { "the site writes the rules" };
        steps.add(PhaseId::Firewall, "site", Action::OpenFirewall(action::OpenFirewall { firewall, rules }), why);
    }
}

/// The hosts that test connections to this one, and the ports. Control planes come first.
fn tests(inv: &Inventory, to: &Node) -> BTreeMap<String, BTreeSet<u16>> {
    let (planes, others): (Vec<Node>, Vec<Node>) = inv.machines().into_iter().partition(|n| n.role.is_control_plane());
    let others = planes.into_iter().chain(others).filter(|from| from.name != to.name);
    let ports = others.map(|from| (needed(inv, &from, to), from.name)).filter(|(ports, _)| !ports.is_empty());
    ports.take(MAX_TESTERS).map(|(ports, name)| (name, ports)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::state::network::site_firewall::SiteFirewall;
    use crate::plan::Step;
    use crate::plan::planner_tests::{bare, inventory, steps};

    fn with_mode(mode: &str, workers: usize) -> Inventory {
        let mut inv = inventory(1, workers);
        inv.security.firewall = Some(toml::from_str(&format!("mode = '{mode}'")).unwrap_or_else(|e| panic!("{e}")));
        inv
    }

    /// The steps of `w0` in an installation on hosts with ufw, up to its first blob.
    fn before_blobs(inv: &Inventory) -> Result<Vec<Step>> {
        let mut facts = bare(inv);
        for host in facts.hosts.values_mut() {
            host.network.firewall = Some(SiteFirewall::Ufw);
        }

        let own = steps(inv, &facts)?.into_iter().filter(|step| step.host == "w0");
        Ok(own.take_while(|step| !step.action.is_upload()).collect())
    }

    fn opens(step: &Step) -> bool {
        matches!(step.action, Action::OpenFirewall(_))
    }

    #[test]
    fn firewall_of_the_site_accepts_the_other_hosts_before_a_relay_starts() -> Result<()> {
        assert!(before_blobs(&with_mode("host", 2))?.iter().any(opens));
        Ok(())
    }

    #[test]
    fn firewall_is_not_opened_early_without_relays_or_without_permission() -> Result<()> {
        let mut over_ssh = with_mode("host", 2);
        over_ssh.distribution.relay = false;

        for inv in [over_ssh, with_mode("host", 1), with_mode("off", 2)] {
            assert!(!before_blobs(&inv)?.iter().any(opens));
        }
        Ok(())
    }
}
