//! The arguments of `provision kubeconfig`, `provision lock` and `provision journal export`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::args_common::InventoryArg;
use crate::report::ExportFormat;

/// `provision kubeconfig`
#[derive(Debug, Clone, Args)]
pub struct Kubeconfig {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The file to write, with mode 0600; - for stdout
    #[arg(short, long, value_name = "FILE", default_value = "kubeconfig")]
    pub out: PathBuf,
    /// Create a certificate for this person
    #[arg(long, value_name = "NAME", requires = "group", value_parser = subject)]
    pub user: Option<String>,
    /// The group of the person, to which the cluster's roles are bound
    #[arg(long, value_name = "GROUP", requires = "user", value_parser = subject)]
    pub group: Option<String>,
    /// Write a kubeconfig without secrets, whose users log in with the identity provider of [security.oidc]
    #[arg(long, conflicts_with_all = ["user", "group"])]
    pub login: bool,
    /// How long the certificate is valid, like 30m, 8h or 7d; at least 10m
    #[arg(long, value_name = "TIME", default_value = "8h", value_parser = ttl)]
    pub ttl: Duration,
}

/// `provision journal export`
#[derive(Debug, Clone, Args)]
pub struct Export {
    /// The journal's file
    pub file: PathBuf,
    /// The format of the lines
    #[arg(long = "as", value_enum, value_name = "FORMAT", default_value_t)]
    pub form: ExportFormat,
    /// Send syslog messages over TLS to this server (RFC 5425), like logs.example.internal:6514
    #[arg(long, value_name = "HOST:PORT")]
    pub to: Option<String>,
    /// A PEM file with certificates to trust besides those of the system
    #[arg(long, value_name = "FILE", requires = "to")]
    pub ca: Option<PathBuf>,
    /// Write one HTML page for an auditor instead of messages
    #[arg(long, value_name = "FILE", conflicts_with_all = ["to", "form"])]
    pub html: Option<PathBuf>,
    /// Export only a journal of this inventory's cluster that one of its operators signed
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Accept a journal without a signature, although the inventory lists operators
    #[arg(long, requires = "inventory")]
    pub allow_unsigned: bool,
}

/// `provision lock`
#[derive(Debug, Subcommand)]
pub enum LockCommand {
    /// Show which operation may change each host
    Show(InventoryArg),
    /// End the lock of an operation whose machine crashed
    ///
    /// The lock ends by itself five minutes after its operation has stopped to renew it. If that operation still runs,
    /// every further change that it tries is refused by the hosts.
    Break {
        /// The inventory
        #[command(flatten)]
        inventory: InventoryArg,
        /// Confirm without a prompt: the cluster's name
        #[arg(long, value_name = "CLUSTER")]
        confirm: Option<String>,
    },
}

/// A user or group. The names of Kubernetes itself begin with `system:`.
fn subject(text: &str) -> Result<String, String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.@:/".contains(c);
    if text.starts_with("system:") {
        Err("names that begin with system: belong to Kubernetes; without --user the kubeconfig is an administrator's"
            .into())
    } else if text.is_empty() || text.len() > 64 || !text.chars().all(plain) {
        Err("write 1 to 64 letters, digits or one of -_.@:/".into())
    } else {
        Ok(text.to_owned())
    }
}

fn ttl(text: &str) -> Result<Duration, String> {
    let help = || "write a number and a unit, like 30m, 8h or 7d".to_owned();
    let unit = text.chars().last().ok_or_else(help)?;
    let seconds = match unit {
        'm' => 60,
        'h' => 3600,
        'd' => 86400,
        _ => return Err(help()),
    };
    let number: u64 = text[..text.len() - 1].parse().map_err(|_| help())?;
    let ttl = Duration::from_secs(number.saturating_mul(seconds));
    // The API server signs no certificate for less.
    if ttl < Duration::from_secs(600) { Err("the shortest time is 10m".into()) } else { Ok(ttl) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ttl_without_unit_or_below_ten_minutes_is_refused() {
        assert_eq!(ttl("8h"), Ok(Duration::from_secs(28_800)));
        assert_eq!(ttl("10m"), Ok(Duration::from_secs(600)));
        for bad in ["", "8", "h", "9m", "-1h", "8é"] {
            assert!(ttl(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn user_name_with_system_prefix_or_whitespace_is_refused() {
        assert!(subject("ann@example.com").is_ok());
        for bad in ["system:masters", "", "a b", "a\nb"] {
            assert!(subject(bad).is_err(), "{bad}");
        }
    }
}

/// The arguments of `journal verify`.
#[derive(Debug, Clone, Args)]
pub struct VerifyJournal {
    /// The journal's file; with --inventory by default every journal of the cluster on this machine
    #[arg(required_unless_present = "inventory")]
    pub file: Option<PathBuf>,
    /// The inventory of the cluster
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Do not connect to the hosts
    #[arg(long)]
    pub offline: bool,
    /// Accept journals without a signature, although the inventory lists operators
    #[arg(long)]
    pub allow_unsigned: bool,
}
