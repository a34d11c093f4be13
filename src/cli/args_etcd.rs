//! The arguments of `provision certs` and `provision etcd`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::args_common::{ConfirmArg, Inputs, InventoryArg, PasswordArg};
use super::args_plan::PlanFile;
use crate::cluster::rotation::{ClusterCa, RotationPhase, Workloads};

/// `provision certs`
#[derive(Debug, Subcommand)]
pub enum CertsCommand {
    /// List the certificates of every host with their days left; exit with 2 when one has too few
    Check {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// The number of days that a certificate must still be valid
        #[arg(long, value_name = "N", default_value_t = 30)]
        days: u32,
    },
    /// Renew the certificates of one control plane after the other, and expired certificates of all nodes
    ///
    /// Expired certificates may have stopped the API: control planes without a healthy API get new certificates first,
    /// and their static pods restart. A kubelet whose client certificate expired gets a new one for its existing key,
    /// signed on a control plane. The data of etcd is not changed.
    Renew {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// Print the steps and change nothing
        #[arg(long, conflicts_with = "yes")]
        dry_run: bool,
        /// Skip the confirmation
        #[arg(short, long)]
        yes: bool,
        /// A saved plan
        #[command(flatten)]
        file: PlanFile,
    },
    /// Create keys on the nodes and fetch their certificate signing requests, for external CAs
    ///
    /// Existing keys are kept, and no key leaves its node. DIR gets one HOST/NAME.csr for each key, and a README.txt
    /// and an index.json that describe which CA has to sign which request.
    Csr {
        /// The inventory, with `[certificates]` mode = "external"
        #[command(flatten)]
        inventory: InventoryArg,
        /// The directory to write the requests to
        #[arg(short, long, value_name = "DIR", default_value = "requests")]
        out: PathBuf,
        /// Print the steps and change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Check the signed certificates and install them on the nodes
    ///
    /// Each HOST/NAME.crt is compared with the node's key, the CA, subject, names, usages and dates; when one is wrong,
    /// no node is changed. Hosts without a directory in DIR are skipped. In a running cluster one control plane after
    /// the other restarts with the new certificates, with health checks between.
    Install {
        /// The inventory, with `[certificates]` mode = "external"
        #[command(flatten)]
        inventory: InventoryArg,
        /// The directory that `certs csr` wrote
        #[arg(long, value_name = "DIR", default_value = "requests")]
        from: PathBuf,
        /// Print the steps and change nothing
        #[arg(long, conflicts_with = "yes")]
        dry_run: bool,
        /// Skip the confirmation before the control planes of a running cluster restart
        #[arg(short, long)]
        yes: bool,
    },
    /// On a node: create the keys that standard input names
    #[command(hide = true)]
    Keys,
    /// On a control plane: sign the certificates that standard input names
    #[command(hide = true)]
    Sign,
    /// Replace a CA of the cluster while the cluster runs
    ///
    /// The phases have Kubernetes' own order. Trust: every node, service account and joining host trusts both CAs.
    /// Switch: the new CA signs certificates and kubeconfigs, for the same names and keys (`certs renew` creates new
    /// keys). Drop: the old CA is removed where nothing is signed by it any more. One node changes after the other,
    /// control planes first, each only while all control planes are healthy.
    ///
    /// Every node of the inventory must be reachable. After an interruption run the same command again: it continues
    /// from what it finds on the nodes. Until the rotation has ended, `plan` and `apply` are refused.
    RotateCa(RotateCa),
    /// Replace the key that encrypts Secrets in etcd while the cluster runs
    ///
    /// Every API server first learns the new key, then encrypts with it. Then all Secrets are encrypted again, and the old
    /// key is removed when no value in etcd needs it any more. One control plane changes after the other, each only while
    /// all others are healthy. The file of security.encryption beside the inventory gets the new key at the end.
    ///
    /// After an interruption run the same command again: it continues from what it finds on the control planes. Until the
    /// rotation has ended, `plan` and `apply` are refused.
    RotateEncryptionKey(RotateEncryptionKey),
    /// Replace the key that signs the tokens of service accounts while the cluster runs
    ///
    /// Trust: every API server accepts tokens of the old and of the new key. Switch: the new key signs. Drop: the tokens
    /// in use are replaced, and then the old key is no longer accepted. One control plane changes after the other, each
    /// only while all others are healthy.
    ///
    /// After an interruption run the same command again: it continues from what it finds on the control planes. Until the
    /// rotation has ended, `plan` and `apply` are refused.
    RotateServiceAccountKey(RotateServiceAccountKey),
}

/// `provision certs rotate-service-account-key`
#[derive(Debug, Clone, Args)]
pub struct RotateServiceAccountKey {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// Stop after this phase, to let pods renew their tokens or to give clients new ones
    #[arg(long, value_enum, value_name = "PHASE", default_value = "drop")]
    pub until: RotationPhase,
    /// What to do with pods and Secrets outside kube-system that may have a token of the old key: stop (exit 5) until you
    /// have replaced them, restart their owners and replace the tokens, or keep them
    #[arg(long, value_enum, default_value = "wait")]
    pub workloads: Workloads,
    /// Print the steps and change nothing
    #[arg(long, conflicts_with = "confirm")]
    pub dry_run: bool,
    /// The confirmation
    #[command(flatten)]
    pub confirm: ConfirmArg,
    /// A saved plan
    #[command(flatten)]
    pub file: PlanFile,
}

/// `provision certs rotate-encryption-key`
#[derive(Debug, Clone, Args)]
pub struct RotateEncryptionKey {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// Print the steps and change nothing
    #[arg(long, conflicts_with = "confirm")]
    pub dry_run: bool,
    /// The confirmation
    #[command(flatten)]
    pub confirm: ConfirmArg,
    /// A saved plan
    #[command(flatten)]
    pub file: PlanFile,
}

/// `provision certs rotate-ca`
#[derive(Debug, Clone, Args)]
pub struct RotateCa {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The CA to replace
    #[arg(long, value_enum, default_value = "kubernetes")]
    pub ca: ClusterCa,
    /// Stop after this phase, to distribute kubeconfigs or to restart workloads
    #[arg(long, value_enum, value_name = "PHASE", default_value = "drop")]
    pub until: RotationPhase,
    /// What to do before the switch with pods outside kube-system that are too old to trust the new CA: stop (exit 5)
    /// until you have restarted them, restart their owners, or keep them
    #[arg(long, value_enum, default_value = "wait")]
    pub workloads: Workloads,
    /// Print the steps and change nothing
    #[arg(long, conflicts_with = "confirm")]
    pub dry_run: bool,
    /// The confirmation
    #[command(flatten)]
    pub confirm: ConfirmArg,
    /// A saved plan
    #[command(flatten)]
    pub file: PlanFile,
}

/// `provision etcd`
#[derive(Debug, Subcommand)]
pub enum EtcdCommand {
    /// Write an encrypted backup: a snapshot of etcd, the cluster's CAs and kubeadm's configuration
    Snapshot(Snapshot),
    /// Restore a backup into an etcd of its own on a control plane, to prove that it can be restored
    ///
    /// The etcd that serves and its data are not used. Without FILE, the newest scheduled backup of the control planes
    /// is tested.
    Drill(Drill),
    /// Restore the control planes from a backup after etcd has lost its majority
    Restore(Restore),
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

/// `provision etcd snapshot`
#[derive(Debug, Clone, Args)]
pub struct Snapshot {
    /// The inventory; its `[backup]` names who can read it
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The directory of the backups
    #[arg(short, long, value_name = "DIR", default_value = "backups")]
    pub out: PathBuf,
    /// The secret key that signs the backup, of `provision bundle keygen` or of minisign; `etcd restore` requires a
    /// signature of [[backup.signers]]
    #[arg(long, value_name = "FILE", conflicts_with = "here")]
    pub key: Option<PathBuf>,
    /// The key's password
    #[command(flatten)]
    pub password: PasswordArg,
    /// Print the steps and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// This program runs on that control plane itself, as root: nothing goes over SSH
    #[arg(long, value_name = "NAME", hide = true)]
    pub here: Option<String>,
}

/// `provision etcd drill`
#[derive(Debug, Clone, Args)]
pub struct Drill {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The backup; by default the newest scheduled one, which is copied off its control plane
    #[arg(value_name = "FILE")]
    pub backup: Option<PathBuf>,
    /// The file with your secret age key
    #[arg(long, value_name = "FILE")]
    pub identity: Option<PathBuf>,
    /// Test a backup without a signature of [[backup.signers]]
    #[arg(long)]
    pub allow_unsigned: bool,
    /// Print the steps and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

/// `provision etcd restore`
#[derive(Debug, Clone, Args)]
pub struct Restore {
    /// Inventory and bundle: the hosts that the cluster shall have now, the same or others
    #[command(flatten)]
    pub inputs: Inputs,
    /// The backup
    #[arg(value_name = "SNAPSHOT")]
    pub snapshot: PathBuf,
    /// The file with your secret age key
    #[arg(long, value_name = "FILE")]
    pub identity: Option<PathBuf>,
    /// Restore a backup without a signature of [[backup.signers]], whose origin you verified by other means
    #[arg(long)]
    pub allow_unsigned: bool,
    /// The control plane to restore first, which the others join; by default the first of the inventory
    #[arg(long, value_name = "NAME")]
    pub on: Option<String>,
    /// Print the steps that restore this control plane and change nothing
    #[arg(long, conflicts_with = "confirm")]
    pub dry_run: bool,
    /// The confirmation
    #[command(flatten)]
    pub confirm: ConfirmArg,
    /// A saved plan
    #[command(flatten)]
    pub file: PlanFile,
    /// Discard the current data of etcd, even when it has a quorum
    #[arg(long)]
    pub force_data_loss: bool,
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::cli::args::Cli;

    #[test]
    fn yes_without_confirm_is_refused_for_reset_etcd_restore_and_rotate_ca() {
        for command in [&["reset", "--all"][..], &["etcd", "restore", "backup"], &["certs", "rotate-ca"]] {
            let parsed = |more: &[&str]| Cli::try_parse_from([&["provision"], command, more].concat());
            let said = parsed(&["--yes"]).err().map(|e| e.to_string()).unwrap_or_default();
            assert!(said.contains("--confirm <TEXT>"), "{said}");
            assert!(parsed(&["--yes", "--confirm", "lab"]).is_ok() && parsed(&[]).is_ok());
        }
    }
}
