//! `provision certs rotate-encryption-key` and `provision certs rotate-service-account-key`

use clap::Args;

use crate::cli::shared::{ChangeArgs, ConfirmArg, Global, InventoryArg, load};
use crate::cluster::rotation::{RotationPhase, Workloads};
use crate::core::error::Result;
use crate::ops::certificates::RotateKey;
use crate::ops::{self, Outcome};

/// `provision certs rotate-encryption-key`
#[derive(Debug, Clone, Args)]
pub struct Encryption {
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

/// `provision certs rotate-service-account-key`
#[derive(Debug, Clone, Args)]
pub struct ServiceAccounts {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// Stop after this phase, to let pods renew their tokens or to give clients new ones
    #[arg(long, value_enum, value_name = "PHASE", default_value = "drop")]
    until: RotationPhase,
    /// What to do with pods and Secrets outside kube-system that may have a token of the old key: stop (exit 5) until you
    /// have replaced them, restart their owners and replace the tokens, or keep them
    #[arg(long, value_enum, default_value = "wait")]
    workloads: Workloads,
    /// The confirmation
    #[command(flatten)]
    confirm: ConfirmArg,
    /// The plan
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) async fn encryption(args: &Encryption, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    if let Outcome::Done(()) | Outcome::Unchanged =
        ops::run(&global.env(&inv), &inv, &request, RotateKey::Encryption).await?
    {
        let file = inv.encryption_file().map(|file| inv.source_of(file).display().to_string()).unwrap_or_default();
        println!("the new key encrypts all Secrets in etcd, and the old key is removed");
        eprintln!("{file} has the new key: replace all other copies of this file.");
        eprintln!("{file}.until-DAY has the old key: keep it secret, and as long as you keep backups from before.");
        eprintln!("Run `provision etcd snapshot` now.");
    }
    Ok(())
}

pub(super) async fn service_accounts(args: &ServiceAccounts, global: &Global) -> Result<()> {
    let (request, inv) = (args.change.request(args.confirm.given())?, load(&args.inventory.inventory)?);
    let rotation = RotateKey::ServiceAccounts { until: args.until, workloads: args.workloads };
    if let Outcome::Planned { .. } = ops::run(&global.env(&inv), &inv, &request, rotation).await? {
        return Ok(());
    }
    if args.until == RotationPhase::Drop {
        println!("the new key signs the tokens of service accounts, and the old key is no longer accepted");
        eprintln!("Earlier backups contain the old key: run `provision etcd snapshot` now.");
    } else {
        println!("every control plane has completed the phase {}", args.until.word());
        eprintln!("`apply` and `plan` are refused until the same command without --until has completed.");
    }
    Ok(())
}
