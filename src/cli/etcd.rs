//! `provision etcd`

mod defrag;
mod drill;
pub(super) mod keygen;
mod recover;
mod restore;
mod signers;
mod snapshot;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Subcommand;

use super::shared::{Global, InventoryArg};
use crate::core::error::Result;

/// `provision etcd`
#[derive(Debug, Subcommand)]
pub enum EtcdCommand {
    /// Create the key pair of age that encrypts backups, and print its public key
    Keygen {
        /// The file of the secret key
        #[arg(short, long, value_name = "FILE", default_value = "backup.key")]
        out: PathBuf,
    },
    /// Write an encrypted backup: a snapshot of etcd, the cluster's CAs and kubeadm's configuration
    Snapshot(snapshot::Snapshot),
    /// Restore a backup into an etcd of its own on a control plane, to prove that it can be restored
    ///
    /// The etcd that serves and its data are not used. Without FILE, the newest scheduled backup of the control planes
    /// is tested.
    Drill(drill::Drill),
    /// Rebuild the control planes from a surviving member after etcd has lost its quorum
    ///
    /// The command copies the newest data first. Control planes that do not answer leave the cluster, and hosts without
    /// Kubernetes join it.
    Recover(recover::Recover),
    /// Restore the control planes from a backup: when no member of etcd has its data, or to take an upgrade back
    Restore(restore::Restore),
    /// Defragment etcd one member at a time, and repair a full quota
    ///
    /// The leader comes last, and all members must serve before the next one begins. When etcd has the alarm NOSPACE, the
    /// command also compacts its history and disarms the alarm.
    Defrag(defrag::Defrag),
    /// Print the public keys of the control planes for scheduled backups, for [[backup.signers]] of the inventory
    Signers {
        /// The inventory, with `[backup]` schedule
        #[command(flatten)]
        inventory: InventoryArg,
    },
    /// On a control plane: print the public key of its backup signatures
    #[command(hide = true)]
    SigningKey,
}

pub(super) async fn etcd(command: EtcdCommand, global: &Global) -> Result<ExitCode> {
    let done = match command {
        EtcdCommand::Snapshot(args) => return snapshot::snapshot(&args, global).await,
        EtcdCommand::Keygen { out } => keygen::keygen(&out),
        EtcdCommand::Drill(args) => drill::drill(&args, global).await,
        EtcdCommand::Recover(args) => recover::recover(args, global).await,
        EtcdCommand::Restore(args) => restore::restore(&args, global).await,
        EtcdCommand::Defrag(args) => defrag::defrag(&args, global).await,
        EtcdCommand::Signers { inventory } => signers::signers(&inventory.inventory, global).await,
        EtcdCommand::SigningKey => signers::signing_key(),
    };
    done.map(|()| ExitCode::SUCCESS)
}
