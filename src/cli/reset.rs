//! `provision reset`

use std::process::ExitCode;

use super::args::Global;
use super::args_node::Reset;
use super::confirm;
use super::operation::{carry_out, enter};
use super::plan_file::Saved;
use super::survey::{connect, connect_some, load};
use crate::cluster::facts::{Facts, gather};
use crate::cluster::state::Membership;
use crate::core::error::{Error, Result};
use crate::engine::Lease;
use crate::inventory::{Inventory, Node};
use crate::plan::reset_plan;

pub(super) async fn reset(args: &Reset, global: &Global) -> Result<ExitCode> {
    let inv = load(&args.inventory.inventory)?;
    let (saved, global) = &Saved::of(&args.file, &inv, global)?;
    let all = args.all;
    let names: Vec<String> = if all { inv.hosts.iter().map(|h| h.name.clone()).collect() } else { args.hosts.clone() };
    if let Some(unknown) = names.iter().find(|n| !inv.hosts.iter().any(|h| h.name == **n)) {
        return Err(Error::new(crate::core::error::Kind::Usage, format!("host {unknown} is not in the inventory")));
    }
    let expected = if all { inv.cluster.name.clone() } else { names.join(",") };
    let warning = format!("This removes Kubernetes and everything of provision from {}.", names.join(", "));
    if !saved.is_given() && !saved.is_written() {
        confirm::typed(&expected, args.confirm.text.as_deref(), &warning)?;
    }
    let mut lease = Lease::acquire(&inv.cluster.name, "reset")?;
    let wanted: Vec<_> = inv.machines().into_iter().filter(|n| names.contains(&n.name)).collect();
    let mut hosts = connect(&wanted, global).await?;
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    refuse_foreign(&inv, &facts, &wanted)?;
    if !all {
        // The control planes that stay remove these nodes from the cluster, so provision connects to those that answer.
        let staying: Vec<_> = inv.control_planes().into_iter().filter(|n| !names.contains(&n.name)).collect();
        hosts.extend(connect_some(&staying, global).await.0);
    }
    let mut plan = reset_plan(&inv, &names);
    for (name, host) in facts.hosts.iter().filter(|(_, host)| !host.other_runtimes.is_empty()) {
        let others = host.other_runtimes.keys().cloned().collect::<Vec<_>>().join(", ");
        plan.warnings.push(format!("{name} keeps what provision did not install, with its data: {others}"));
    }
    if !saved.settle(&plan)? {
        return Ok(ExitCode::SUCCESS);
    }
    enter(&mut lease, &inv, &hosts, global).await?;
    for warning in &plan.warnings {
        eprintln!("Warning: {warning}");
    }
    let rest = inventory_for_leaving(inv, &names, all);
    carry_out(&plan, "reset", &rest, &hosts, None, global).await?;
    println!("{}: reset", names.join(", "));
    Ok(ExitCode::SUCCESS)
}

/// Refuses a node of another cluster. Only that cluster's control planes can remove the node, and they are in another
/// inventory.
pub(super) fn refuse_foreign(inv: &Inventory, facts: &Facts, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        if let Membership::Foreign(why) = facts.membership(inv, node)
            && facts.hosts.get(&node.name).is_some_and(|h| h.state.claim.is_some())
        {
            return Err(Error::refused(format!("the host is not reset: {why}"))
                .on(&node.name)
                .hint("use the inventory of that cluster"));
        }
    }
    Ok(())
}

/// With `--all` no control plane stays that could remove the nodes from the cluster. So the inventory has only one
/// host, and no control plane is probed for that.
fn inventory_for_leaving(mut inv: Inventory, names: &[String], all: bool) -> Inventory {
    if all {
        inv.hosts.retain(|h| names.first() == Some(&h.name));
    }
    inv
}
