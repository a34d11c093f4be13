//! `provision certs rotate-ca`

use clap::Args;

use crate::cli::shared::{ChangeArgs, ConfirmArg, Global, InventoryArg, load};
use crate::cluster::rotation::{ClusterCa, RotationPhase, Workloads};
use crate::core::error::Result;
use crate::inventory::Inventory;
use crate::ops::certificates::rotation::{Done, Wish};
use crate::ops::{self, Outcome, certificates};
use crate::report::Format;

/// `provision certs rotate-ca`
#[derive(Debug, Clone, Args)]
pub struct RotateCa {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The CA to replace
    #[arg(long, value_enum, default_value = "kubernetes")]
    ca: ClusterCa,
    /// Stop after this phase, to distribute kubeconfigs or to restart workloads
    #[arg(long, value_enum, value_name = "PHASE", default_value = "drop")]
    until: RotationPhase,
    /// What to do before the switch with pods outside kube-system that are too old to trust the new CA: stop (exit 5)
    /// until you have restarted them, restart their owners, or keep them
    #[arg(long, value_enum, default_value = "wait")]
    workloads: Workloads,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn rotate(args: &RotateCa, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let wish = Wish {
        cluster_ca: args.ca,
        until: args.until,
        workloads: args.workloads,
        concurrency: global.hosts_at_once(&inv),
    };
    match ops::run(&global.env(&inv), &inv, &request, certificates::RotateCa::new(&inv, wish)?).await? {
        Outcome::Planned { .. } => {}
        Outcome::Unchanged => eprintln!("no changes: the rotation of this plan is complete"),
        Outcome::Done(done) => print_result(&inv, args, &done, global.format),
    }
    Ok(())
}

fn print_result(inv: &Inventory, args: &RotateCa, done: &Done, format: Format) {
    for (host, paths) in &done.foreign {
        for path in paths {
            eprintln!("Warning: {host}: {path}: the inventory names no such certificate; the new CA did not sign it");
        }
    }
    let (old, new) = (done.pair.old.hex(), done.pair.new.hex());
    let reached = if done.whole { RotationPhase::Drop } else { args.until };
    if format == Format::Json {
        let report = serde_json::json!({
            "cluster": inv.cluster.name, "ca": args.ca.name(), "reached": reached.word(), "old": old, "new": new,
            "foreign": done.foreign,
        });
        println!("{report:#}");
        return;
    }
    let name = args.ca.name();
    match reached {
        RotationPhase::Trust => println!("every node trusts the new {name} CA and the old one, which still signs"),
        RotationPhase::Switch => {
            println!("the new {name} CA signs, and signed all certificates in use; the old one is still trusted")
        }
        RotationPhase::Drop => println!("the old {name} CA is removed"),
    }
    println!("  old: sha256 {old}\n  new: sha256 {new}");
    if args.ca == ClusterCa::Kubernetes {
        eprintln!("Earlier kubeconfigs are outdated: `provision kubeconfig` fetches a new one.");
        if reached == RotationPhase::Drop {
            eprintln!("Earlier pods trust the old CA too, until they are recreated.");
        }
    }
    if reached == RotationPhase::Drop {
        eprintln!("Earlier backups contain the old CA: run `provision etcd snapshot` now.");
    } else {
        eprintln!("`apply` and `plan` are refused until the same command without --until has completed.");
    }
}
