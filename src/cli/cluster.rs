//! `provision cluster`

use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::json;

use super::shared::{ChangeArgs, ConfirmArg, Global, InventoryArg, YesArg, load};
use crate::action::POWER_OFF_DELAY_S;
use crate::core::error::Result;
use crate::core::ranges::compress;
use crate::ops::{self, Outcome, power};
use crate::plan::Stopping;
use crate::report::Format;

/// `provision cluster`
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Stop the whole cluster, so that its hosts can lose their power
    ///
    /// After a snapshot of etcd, the workloads stop, then the pods of the system, the API servers and etcd. No pod is
    /// evicted. The cluster stays stopped until `cluster start`, also when its hosts boot.
    Stop(Stop),
    /// Start a cluster that was stopped, and renew certificates that have expired
    ///
    /// etcd starts first, then the control planes, then the workers. The command ends when all nodes work.
    Start(Start),
}

/// `provision cluster stop`
#[derive(Debug, Clone, Args)]
pub struct Stop {
    /// Also power the hosts off
    #[arg(long)]
    power_off: bool,
    /// Kill a container after this time, also when the grace period of its pod is longer
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    max_grace: u32,
    /// Take no snapshot of etcd first
    #[arg(long)]
    skip_snapshot: bool,
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

/// `provision cluster start`
#[derive(Debug, Clone, Args)]
pub struct Start {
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

pub(super) async fn cluster(command: ClusterCommand, global: &Global) -> Result<ExitCode> {
    match command {
        ClusterCommand::Stop(args) => stop(&args, global).await,
        ClusterCommand::Start(args) => start(&args, global).await,
    }
    .map(|()| ExitCode::SUCCESS)
}

async fn stop(args: &Stop, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let stopping = Stopping { snapshot: !args.skip_snapshot, grace_s: args.max_grace, power_off: args.power_off };
    let name = &inv.cluster.name;
    match (ops::run(&global.env(&inv), &inv, &request, power::Stop(stopping)).await?, global.format) {
        (Outcome::Planned { .. }, _) => {}
        (_, Format::Json) => println!("{:#}", json!({ "cluster": name, "stopped": true, "power_off": args.power_off })),
        _ if args.power_off => println!("cluster {name} is stopped; its hosts power off in {POWER_OFF_DELAY_S} s"),
        _ => println!("cluster {name} is stopped; its hosts can be powered off"),
    }
    Ok(())
}

async fn start(args: &Start, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let renewed = match ops::run(&global.env(&inv), &inv, &request, power::Start).await? {
        Outcome::Planned { .. } => return Ok(()),
        Outcome::Unchanged => Vec::new(),
        Outcome::Done(started) => started.renewed,
    };
    if global.format == Format::Json {
        println!("{:#}", json!({ "cluster": inv.cluster.name, "stopped": false, "renewed": renewed }));
        return Ok(());
    }
    println!("cluster {} runs", inv.cluster.name);
    if !renewed.is_empty() {
        println!("expired certificates were renewed on {}", compress(renewed.iter().map(String::as_str)));
        eprintln!("Earlier admin kubeconfigs may have expired too: `provision kubeconfig` fetches a new one.");
    }
    Ok(())
}
