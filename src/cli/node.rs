//! `provision node`

mod packages;
mod repair;
mod report;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::json;

use super::shared::{ChangeArgs, ConfirmArg, Global, Inputs, InventoryArg, YesArg, content, load};
use crate::core::error::Result;
use crate::core::ranges::compress;
use crate::ops::{self, Leave, Outcome};
use crate::report::Format;

/// `provision node`
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Remove nodes from the cluster, reachable or not
    ///
    /// One node leaves after the other. Its pods are evicted as their disruption budgets allow ([upgrade.drain]); while
    /// pods are left, the node stays in the cluster. Then the other hosts change to match the inventory without the
    /// node, its etcd member is removed and etcd is probed again, its host is reset when it is reachable, and its node
    /// object is deleted. Before every step etcd must keep its quorum without the node.
    ///
    /// Keep the host in the inventory until the command has ended, because provision reads there how to reach it. After
    /// an interruption run the same command again: it continues from what it finds. At the end it names the lines to
    /// remove from the inventory: with them, the next `apply` would join the host again. A node that is not in the
    /// inventory any more is identified by its name in the cluster, and its host is not changed.
    ///
    /// To change the role of a host, remove it, then join it with its new role by `apply`.
    Remove {
        /// The nodes; name all that are lost for good in one command
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
        /// The other arguments
        #[command(flatten)]
        args: Leaving,
    },
    /// Replace a node with a new host, also an unreachable node or the first control plane
    ///
    /// List NEW in the inventory, together with OLD or in its place. A live OLD stays until NEW has joined and is
    /// healthy, so etcd never has fewer healthy voters than before. A dead OLD is removed first, because etcd counts it
    /// until its member is removed. Only a host that the inventory still lists can be reset, so list a live OLD
    /// together with NEW. Otherwise OLD is not reset, and with the CNI plugin "bridge" its pods are evicted before NEW
    /// joins (a worker is removed then). After an interruption run the same command again. Everything else is as with
    /// `node remove`.
    Replace {
        /// The node to remove
        old: String,
        /// The host of the inventory that replaces it
        new: String,
        /// The other arguments
        #[command(flatten)]
        args: Leaving,
    },
    /// Reboot nodes without an outage
    ///
    /// Control planes reboot one at a time, then workers in the waves of an upgrade. Each node is drained first, and the
    /// gates of [upgrade] must pass before the next ones. After an interruption run the same command again: it reboots no
    /// host twice.
    Reboot(Reboot),
    /// Take a node out of service for a repair
    ///
    /// The node is cordoned and drained as in an upgrade, and the command ends when its applications run elsewhere. It is
    /// refused when one of them could only run on this node. The node stays cordoned through every other command, and
    /// `status` shows who took it out and why. A node that is not Ready is only cordoned.
    Drain(repair::Drain),
    /// Return a node to service after its repair
    ///
    /// The node is uncordoned when it is Ready and works, and the gates of [upgrade] must pass afterwards.
    Uncordon(repair::Target),
    /// List the packages that the nodes have, for `updates` of a package repository
    ///
    /// The list has the name and the oldest version of each package, and no names or addresses of hosts. Nothing is changed.
    Packages(packages::Packages),
}

/// `provision node reboot`
#[derive(Debug, Clone, Args)]
pub struct Reboot {
    /// Names, ranges like w[01-05], pools, `control-plane` or `worker`
    #[arg(value_name = "HOSTS", required = true)]
    hosts: Vec<String>,
    /// How long a host may take to answer again
    #[arg(long, value_name = "SECONDS", default_value_t = 1200)]
    timeout: u64,
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The confirmation
    #[command(flatten)]
    confirm: YesArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

async fn reboot(args: &Reboot, global: &Global) -> Result<ExitCode> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let reboot = ops::Reboot::new(&inv, &args.hosts, args.timeout)?;
    match (ops::run(&global.env(&inv), &inv, &request, reboot).await?, global.format) {
        (Outcome::Done(ops::Rebooted { now, earlier }), Format::Json) => {
            println!("{:#}", json!({ "cluster": inv.cluster.name, "rebooted": now, "rebooted_earlier": earlier }))
        }
        (Outcome::Done(ops::Rebooted { now, earlier }), Format::Text) => {
            for (label, names) in [("rebooted", now), ("not rebooted again after an interrupted run", earlier)] {
                if !names.is_empty() {
                    println!("{label}: {}", compress(names.iter().map(String::as_str)));
                }
            }
        }
        _ => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// What `remove` and `replace` have.
#[derive(Debug, Clone, Args)]
pub struct Leaving {
    /// Inventory and bundle
    #[command(flatten)]
    inputs: Inputs,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn node(command: NodeCommand, global: &Global) -> Result<ExitCode> {
    let (names, joins, args) = match command {
        NodeCommand::Remove { names, args } => (names, None, args),
        NodeCommand::Replace { old, new, args } => (vec![old], Some(new), args),
        NodeCommand::Reboot(args) => return reboot(&args, global).await,
        NodeCommand::Drain(args) => return repair::drain(&args, global).await,
        NodeCommand::Uncordon(args) => return repair::uncordon(&args, global).await,
        NodeCommand::Packages(args) => return packages::packages(&args, global).await,
    };
    let (path, joins) = (&args.inputs.inventory.inventory, joins.as_deref());
    let (request, inv) = (args.change.request(args.confirm.given())?, load(path)?);
    let leave = Leave::new(&inv, &names, joins, || content(&args.inputs, &inv))?;
    if let Outcome::Done(removed) = ops::run(&global.env(&inv), &inv, &request, leave).await? {
        report::print(path, &inv, &removed, joins, global.format);
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::cli::args::Cli;

    #[test]
    fn yes_without_confirm_is_refused_for_node_remove_and_node_replace() {
        for command in [&["remove", "w1"][..], &["replace", "w1", "w2"]] {
            let parsed = |more: &[&str]| Cli::try_parse_from([&["provision", "node"], command, more].concat());
            let said = parsed(&["--yes"]).err().map(|e| e.to_string()).unwrap_or_default();
            assert!(said.contains("--confirm <TEXT>"), "{said}");
            assert!(parsed(&["--yes", "--confirm", "w1"]).is_ok() && parsed(&[]).is_ok());
        }
    }
}
