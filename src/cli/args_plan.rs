//! The arguments of saved plans.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};

use super::args_common::PasswordArg;
use crate::core::error::{Error, Kind, Result};
use crate::plan::Change;

/// `provision plan` with a saved plan
#[derive(Debug, Subcommand)]
pub enum PlanCommand {
    /// Show a saved plan and its approvals
    Show(Show),
    /// Approve a saved plan with a signature, which is written next to it
    ///
    /// The command first prints the plan. Anyone can check the signature with `minisign -V -m PLAN -x SIGNATURE -p KEY`.
    Approve(Approve),
}

/// `provision plan show`
#[derive(Debug, Clone, Args)]
pub struct Show {
    /// The saved plan
    #[arg(value_name = "PLAN")]
    pub plan: PathBuf,
    /// The inventory, whose `[trust]` names the approvers
    #[arg(short, long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Write one HTML page that works offline, for the ticket of the change
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

/// `provision plan approve`
#[derive(Debug, Clone, Args)]
pub struct Approve {
    /// The saved plan
    #[arg(value_name = "PLAN")]
    pub plan: PathBuf,
    /// The secret key, of `provision bundle keygen` or of minisign
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// The key's password
    #[command(flatten)]
    pub password: PasswordArg,
}

/// Saved plans of commands other than `apply`.
#[derive(Debug, Clone, Args)]
pub struct PlanFile {
    /// Save the steps for `provision plan approve`, and change nothing; the saved plan is valid for 7 days
    #[arg(long, value_name = "FILE")]
    pub save_plan: Option<PathBuf>,
    /// Carry out exactly the steps of this saved plan, without a confirmation
    #[arg(long, value_name = "FILE", conflicts_with = "save_plan")]
    pub plan: Option<PathBuf>,
}

/// A change request. `plan --out` saves it with the plan.
#[derive(Debug, Clone, Args)]
pub struct Request {
    /// The ticket of the change, saved with the plan
    #[arg(long, value_name = "ID", requires = "out")]
    pub ticket: Option<String>,
    /// The plan must not be applied before this time, like 2027-01-31T02:00:00Z
    #[arg(long, value_name = "TIME", requires = "out", value_parser = time)]
    pub not_before: Option<DateTime<Utc>>,
    /// The plan must not be applied after this time
    #[arg(long, value_name = "TIME", requires = "out", value_parser = time)]
    pub not_after: Option<DateTime<Utc>>,
}

impl Request {
    /// The change request, if there is one.
    ///
    /// Errors (`Usage`): the change window ends before it begins.
    pub fn change(&self) -> Result<Option<Change>> {
        let Self { ticket, not_before, not_after } = self.clone();
        if let (Some(begin), Some(end)) = (&not_before, &not_after)
            && begin >= end
        {
            return Err(Error::new(
                Kind::Usage,
                "the change window ends before it begins: check --not-before and --not-after",
            ));
        }
        let change = Change { ticket, not_before, not_after };
        Ok(Some(change).filter(|change| *change != Change::default()))
    }
}

fn time(text: &str) -> std::result::Result<DateTime<Utc>, String> {
    let parsed = DateTime::parse_from_rfc3339(text).map(|at| at.to_utc());
    parsed.map_err(|_| "write it like 2027-01-31T02:00:00Z or 2027-01-31T02:00:00+01:00".to_owned())
}
