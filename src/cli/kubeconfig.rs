//! `provision kubeconfig`

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::shared::{Global, InventoryArg, load};
use crate::core::output::{refuse_foreign, write_private};
use crate::ops::kubeconfig::{self, Holder};
use crate::report::streams::{Stream, path_field, print_verbatim};

/// `provision kubeconfig`
#[derive(Debug, Clone, Args)]
pub struct Kubeconfig {
    /// The inventory
    #[command(flatten)]
    inventory: InventoryArg,
    /// The file to write, with mode 0600; - for stdout
    #[arg(short, long, value_name = "FILE", default_value = "kubeconfig")]
    out: PathBuf,
    /// Create a certificate for this person
    #[arg(long, value_name = "NAME", requires = "group", value_parser = subject)]
    user: Option<String>,
    /// The group of the person, to which the cluster's roles are bound
    #[arg(long, value_name = "GROUP", requires = "user", value_parser = subject)]
    group: Option<String>,
    /// Write a kubeconfig without secrets, whose users log in with the identity provider of [security.oidc]
    #[arg(long, conflicts_with_all = ["user", "group"])]
    login: bool,
    /// How long the certificate is valid, like 30m, 8h or 7d; at least 10m
    #[arg(long, value_name = "TIME", default_value = "8h", value_parser = ttl)]
    ttl: Duration,
}

pub(super) async fn kubeconfig(args: &Kubeconfig, global: &Global) -> crate::core::error::Result<ExitCode> {
    let holder = match (&args.user, &args.group) {
        _ if args.login => Holder::Login,
        (Some(user), Some(group)) => Holder::Person { user, group, ttl: args.ttl },
        _ => Holder::Administrator,
    };
    let inv = load(&args.inventory.inventory)?;
    let text = kubeconfig::kubeconfig(&global.env(&inv), &inv, holder).await?;
    if args.out.as_os_str() == "-" {
        print_verbatim(Stream::Output, &text);
        return Ok(ExitCode::SUCCESS);
    }
    refuse_foreign(&args.out, "a kubeconfig of this cluster", |old| is_of_same_cluster(old, &text))?;
    write_private(&args.out, text.as_bytes())?;
    path_field("kubeconfig", &args.out);
    eprintln!("wrote {}", args.out.display());
    Ok(ExitCode::SUCCESS)
}

/// A new endpoint leaves the CA as it is, and a rotation or a new installation leaves the endpoint.
fn is_of_same_cluster(old: &str, new: &str) -> bool {
    let identifies = |line: &&str| line.starts_with("server: ") || line.starts_with("certificate-authority-data: ");
    new.lines().map(str::trim).filter(identifies).any(|line| old.lines().any(|other| other.trim() == line))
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
    fn kubeconfig_is_of_the_same_cluster_while_its_server_or_its_ca_stays() {
        let of =
            |server: &str, ca: &str| format!("    certificate-authority-data: {ca}\n    server: https://{server}\n");

        let is_same = |server, ca| is_of_same_cluster(&of("a", "1"), &of(server, ca));
        assert_eq!([is_same("a", "2"), is_same("b", "1"), is_same("ab", "12")], [true, true, false]);
    }

    #[test]
    fn user_name_with_system_prefix_or_whitespace_is_refused() {
        assert!(subject("ann@example.com").is_ok());
        for bad in ["system:masters", "", "a b", "a\nb"] {
            assert!(subject(bad).is_err(), "{bad}");
        }
    }
}
