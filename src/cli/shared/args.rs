//! The arguments that several commands share.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use clap::Args;

use crate::core::error::{Error, Kind, Result};
use crate::core::escape::is_hidden;
use crate::engine::Hold;
use crate::inventory::{Inventory, Node};
use crate::ops::{Given, Request};
use crate::plan::Change;
use crate::report::Format;

/// Settings of every command.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of every command")]
pub struct Global {
    /// text for people, json for programs: data on stdout, progress on stderr
    #[arg(long, global = true, value_enum, default_value = "text")]
    pub format: Format,
    /// The number of hosts or downloads to process at the same time [default: the number of hosts, from 10 to 64; at most 32
    /// behind a jump host]
    #[arg(long, global = true, value_name = "N")]
    pub concurrency: Option<usize>,
    /// Show more details
    #[arg(short, long, global = true)]
    pub verbose: bool,
    /// The file with the host keys that the inventory does not pin
    #[arg(long, global = true, value_name = "FILE")]
    pub known_hosts: Option<PathBuf>,
    /// Change a cluster without the approvals that its inventory requires; the journal records this reason
    #[arg(long, global = true, value_name = "REASON", value_parser = reason)]
    pub without_approval: Option<String>,
    /// Accept signers of the inventory that the cluster does not have yet, or fewer signatures; the journal records this reason
    #[arg(long, global = true, value_name = "REASON", value_parser = reason)]
    pub replace_signers: Option<String>,
    /// Continue without workers that do not answer, as many as preflight.max_unreachable of the inventory allows
    #[arg(long, global = true)]
    pub skip_unreachable: bool,
    /// Sign the journal with this secret key; PROVISION_OPERATOR_PASSWORD replaces the prompt for its password
    #[arg(long, global = true, value_name = "FILE", env = "PROVISION_OPERATOR_KEY")]
    pub operator_key: Option<PathBuf>,
    /// Append each SSH connection and command and each HTTP request to this file, without their data
    #[arg(long, global = true, value_name = "FILE", env = "PROVISION_DEBUG_LOG")]
    pub debug_log: Option<PathBuf>,
    /// Whether progress is shown by phase, unless `verbose` is set.
    #[arg(skip)]
    pub by_phase: bool,
}

/// The number of downloads, and the least number of hosts, that are processed at the same time by default.
const FEW: usize = 10;

impl Global {
    /// How many hosts of this inventory are processed at the same time. The API servers admit the joins of 64 nodes without
    /// delay, and a jump host encrypts the traffic of all hosts.
    pub(in crate::cli) fn hosts_at_once(&self, inv: &Inventory) -> usize {
        self.concurrency.unwrap_or_else(|| {
            let is_shared = |node: &Node| !node.ssh.jumps.is_empty() || node.ssh.client.proxy_command.is_some();
            let hosts = inv.machines();
            hosts.len().clamp(FEW, if hosts.iter().any(is_shared) { 32 } else { 64 })
        })
    }

    /// How many downloads or uploads run at the same time.
    pub(in crate::cli) fn transfers_at_once(&self) -> usize {
        self.concurrency.unwrap_or(FEW)
    }
}

/// The inventory.
#[derive(Debug, Clone, Args)]
pub struct InventoryArg {
    /// The inventory
    #[arg(short, long, value_name = "FILE", default_value = "inventory.toml", env = "PROVISION_INVENTORY")]
    pub inventory: PathBuf,
}

/// Inventory and bundle.
#[derive(Debug, Clone, Args)]
pub struct Inputs {
    /// The inventory
    #[command(flatten)]
    pub inventory: InventoryArg,
    /// The bundle: a directory, a tar, or a volume of a split tar [default: `bundle` next to the inventory]
    #[arg(short, long, value_name = "PATH", env = "PROVISION_BUNDLE")]
    pub bundle: Option<PathBuf>,
}

/// The hosts that a command changes.
#[derive(Debug, Clone, Args)]
pub struct LimitArg {
    /// Change only these hosts: names, ranges like w[01-05], pools, `control-plane` or `worker`, with commas
    #[arg(long, value_name = "HOSTS")]
    pub limit: Vec<String>,
}

/// The backup with which an upgrade begins.
#[derive(Debug, Clone, Args)]
pub struct BackupArg {
    /// Begin an upgrade without the backup for its rollback
    #[arg(long)]
    pub no_backup: bool,
}

/// Source of the password of a secret key; without it, provision prompts for the password.
#[derive(Debug, Clone, Args)]
pub struct PasswordArg {
    /// The environment variable that contains the password
    #[arg(long, value_name = "VAR", conflicts_with = "password_file")]
    pub password_env: Option<String>,
    /// The file that contains the password
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
}

/// The confirmation of a command that a plain --yes does not confirm.
#[derive(Debug, Clone, Args)]
pub struct ConfirmArg {
    /// Confirm without a prompt: the names of the nodes with commas, or the name of the cluster, as the prompt asks
    #[arg(id = "confirm", long = "confirm", value_name = "TEXT")]
    pub text: Option<String>,
    /// Only so that the error names --confirm
    #[arg(short, long, hide = true, requires = "confirm")]
    pub yes: bool,
}

impl ConfirmArg {
    pub fn given(&self) -> Given {
        Given { yes: false, name: self.text.clone() }
    }
}

/// The confirmation of a command that destroys nothing.
#[derive(Debug, Clone, Args)]
pub struct YesArg {
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
}

impl YesArg {
    pub fn given(&self) -> Given {
        Given { yes: self.yes, name: None }
    }
}

/// The options of every command that changes a cluster.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Plans and approvals")]
pub struct ChangeArgs {
    /// Print the steps and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Save the steps for `provision plan approve`, and change nothing
    #[arg(long, value_name = "FILE")]
    pub save_plan: Option<PathBuf>,
    /// Carry out or continue this saved plan, without a confirmation; refuse a step that it does not have
    #[arg(long, value_name = "FILE", conflicts_with_all = ["save_plan", "ticket", "not_before", "not_after", "valid_until"])]
    pub plan: Option<PathBuf>,
    /// Send the bundle, import new images and run all checks, without a window or an approval; disturb nothing
    #[arg(long, conflicts_with_all = ["save_plan", "hold_after"])]
    pub prepare: bool,
    /// End with exit code 6 at this place; the same command without this option continues
    #[arg(long, value_enum, value_name = "PLACE", conflicts_with = "save_plan")]
    pub hold_after: Option<Hold>,
    /// The change request
    #[command(flatten)]
    pub window: Window,
}

impl ChangeArgs {
    pub fn request(&self, given: Given) -> Result<Request> {
        Ok(Request {
            dry_run: self.dry_run,
            save: self.save_plan.clone(),
            saved: self.plan.clone(),
            prepare: self.prepare,
            hold: self.hold_after,
            change: self.window.change()?,
            given,
            limit: Vec::new(),
        })
    }
}

/// A change request.
#[derive(Debug, Clone, Args)]
pub struct Window {
    /// The ticket of the change, for the saved plan and the journal
    #[arg(long, value_name = "ID", value_parser = one_line)]
    pub ticket: Option<String>,
    /// The change must not begin before this time, like 2027-01-31T02:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub not_before: Option<DateTime<Utc>>,
    /// The change must not begin after this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub not_after: Option<DateTime<Utc>>,
    /// Start only waves that should finish by this time, and end with exit code 6 if work is left
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub window_end: Option<DateTime<Utc>>,
    /// The end of the approval of a saved plan, also when its change has begun [default: 30 days after its first window]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub valid_until: Option<DateTime<Utc>>,
}

impl Window {
    /// Errors (`Usage`): the change window ends before it begins.
    pub fn change(&self) -> Result<Change> {
        let Self { ticket, not_before, not_after, window_end, valid_until } = self.clone();
        for (option, end) in [("--not-after", not_after), ("--window-end", window_end), ("--valid-until", valid_until)]
        {
            if not_before.zip(end).is_some_and(|(begin, end)| begin >= end) {
                let message = format!("the change window ends before it begins: check --not-before and {option}");
                return Err(Error::new(Kind::Usage, message));
            }
        }
        Ok(Change { ticket, not_before, not_after, window_end, valid_until })
    }
}

/// Text for approvers and auditors, who must not mistake a part of it for a line of provision.
pub(in crate::cli) fn one_line(text: &str) -> std::result::Result<String, &'static str> {
    let text = text.trim();
    if text.contains(is_hidden) { Err("write it on one line, without control characters") } else { Ok(text.to_owned()) }
}

fn reason(text: &str) -> std::result::Result<String, &'static str> {
    if text.trim().is_empty() { Err("write a reason") } else { one_line(text) }
}

fn time(text: &str) -> std::result::Result<DateTime<Utc>, String> {
    let with_offset =
        text.strip_suffix('Z').map_or_else(|| text.to_owned(), |time| format!("{time}+00")).replacen(' ', "T", 1);
    let parse = |format| DateTime::parse_from_str(&with_offset, format);
    let parsed = DateTime::parse_from_rfc3339(text)
        .or_else(|_| parse("%FT%T%#z"))
        .or_else(|_| parse("%FT%R%#z"))
        .map(|at| at.to_utc());
    parsed.map_err(|_| "write it with its time zone, like 2027-01-31T02:00:00Z or 2027-01-31T02:00+01:00".to_owned())
}
