//! `provision plan show` and `provision plan approve`

use std::path::PathBuf;
use std::process::ExitCode;

use chrono::Utc;
use clap::Args;

use crate::cli::bundle::args::KeyArg;
use crate::cli::bundle::sign::signing_key;
use crate::cli::shared::{Global, load, write_whole};
use crate::core::error::{Context as _, Result};
use crate::core::escape::visible;
use crate::ops::SavedPlan;
use crate::plan::{html, render};
use crate::report::Format;

/// The exit code when approvals are missing.
const NOT_APPROVED: u8 = 2;

/// `provision plan show`
#[derive(Debug, Clone, Args)]
pub struct Show {
    /// The saved plan
    #[arg(value_name = "PLAN")]
    plan: PathBuf,
    /// The inventory, whose `[trust]` names the approvers
    #[arg(short, long, value_name = "FILE")]
    inventory: Option<PathBuf>,
    /// Write one HTML page that works offline, for the ticket of the change
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Exit with 2 when the plan lacks approvals that the inventory requires
    #[arg(long, requires = "inventory")]
    detailed_exitcode: bool,
}

/// `provision plan approve`
#[derive(Debug, Clone, Args)]
pub struct Approve {
    /// The saved plan
    #[arg(value_name = "PLAN")]
    plan: PathBuf,
    /// The key
    #[command(flatten)]
    key: KeyArg,
}

pub(super) fn show(args: &Show, global: &Global) -> Result<ExitCode> {
    let saved = SavedPlan::read(&args.plan)?;
    let trust = args.inventory.as_deref().map(load).transpose()?.map(|inv| inv.trust);
    let approvals = saved.approvals(trust.as_ref(), Utc::now())?;
    let tally = trust.map(|trust| saved.tally(&trust, Utc::now())).transpose()?;
    let lines: Vec<String> = approvals.iter().cloned().chain(tally.as_ref().map(ToString::to_string)).collect();

    if let Some(page) = &args.html {
        write_whole(page, &visible(&html(&saved.plan, &saved.digest, &lines)?))?;
        eprintln!("{}: written", page.display());
    } else if global.format == Format::Json {
        let report = serde_json::json!({ "digest": saved.digest, "approvals": approvals, "tally": tally, "plan": saved.as_saved()? });
        println!("{}", serde_json::to_string_pretty(&report).context(|| "failed to write the plan as JSON".into())?);
    } else {
        print!("{}", render(&saved.plan, global.verbose));
        println!("\n{}: {}", args.plan.display(), saved.digest);
        lines.iter().for_each(|line| println!("  {line}"));
    }

    let lacks_approvals = tally.is_some_and(|tally| !tally.is_enough());
    Ok(if args.detailed_exitcode && lacks_approvals { ExitCode::from(NOT_APPROVED) } else { ExitCode::SUCCESS })
}

pub(super) async fn approve(args: &Approve, global: &Global) -> Result<ExitCode> {
    let saved = SavedPlan::read(&args.plan)?;
    print!("{}", render(&saved.plan, global.verbose));
    let key = signing_key(&args.key).await?;
    let written = saved.approve(&key)?;
    println!("\n{}: approved by {}: {}", args.plan.display(), key.public().id(), written.display());
    Ok(ExitCode::SUCCESS)
}
