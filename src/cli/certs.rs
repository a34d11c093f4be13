//! `provision certs`

mod check;
mod csr;
mod install;
mod on_node;
mod renew;
mod rotate_ca;
mod rotate_key;

use std::process::ExitCode;

use clap::Subcommand;

use super::shared::{Global, InventoryArg};
use crate::core::error::Result;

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
    Renew(renew::Renew),
    /// Create keys on the nodes and fetch their certificate signing requests, for external CAs
    ///
    /// Existing keys are kept, and no key leaves its node. DIR gets one HOST/NAME.csr for each key, and a README.txt
    /// and an index.json that describe which CA has to sign which request.
    Csr(csr::Csr),
    /// Check the signed certificates and install them on the nodes
    ///
    /// Each HOST/NAME.crt is compared with the node's key, the CA, subject, names, usages and dates; when one is wrong,
    /// no node is changed. Hosts without a directory in DIR are skipped. In a running cluster one control plane after
    /// the other restarts with the new certificates, with health checks between.
    Install(install::Install),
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
    RotateCa(rotate_ca::RotateCa),
    /// Replace the key that encrypts Secrets in etcd while the cluster runs
    ///
    /// Every API server first learns the new key, then encrypts with it. Then all Secrets are encrypted again, and the old
    /// key is removed when no value in etcd needs it any more. One control plane changes after the other, each only while
    /// all others are healthy. The file of security.encryption beside the inventory gets the new key at the end.
    ///
    /// After an interruption run the same command again: it continues from what it finds on the control planes. Until the
    /// rotation has ended, `plan` and `apply` are refused.
    RotateEncryptionKey(rotate_key::Encryption),
    /// Replace the key that signs the tokens of service accounts while the cluster runs
    ///
    /// Trust: every API server accepts tokens of the old and of the new key. Switch: the new key signs. Drop: the tokens
    /// in use are replaced, and then the old key is no longer accepted. One control plane changes after the other, each
    /// only while all others are healthy.
    ///
    /// After an interruption run the same command again: it continues from what it finds on the control planes. Until the
    /// rotation has ended, `plan` and `apply` are refused.
    RotateServiceAccountKey(rotate_key::ServiceAccounts),
}

pub(super) async fn certs(command: CertsCommand, global: &Global) -> Result<ExitCode> {
    let done = match command {
        CertsCommand::Check { inventory, days } => return check::check(&inventory.inventory, days, global).await,
        CertsCommand::Keys => return on_node::keys(),
        CertsCommand::Sign => return on_node::sign_here(),
        CertsCommand::Renew(args) => renew::renew(&args, global).await,
        CertsCommand::Csr(args) => csr::csr(&args, global).await,
        CertsCommand::Install(args) => install::install(&args, global).await,
        CertsCommand::RotateCa(args) => rotate_ca::rotate(&args, global).await,
        CertsCommand::RotateEncryptionKey(args) => rotate_key::encryption(&args, global).await,
        CertsCommand::RotateServiceAccountKey(args) => rotate_key::service_accounts(&args, global).await,
    };
    done.map(|()| ExitCode::SUCCESS)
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
