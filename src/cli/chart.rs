//! `provision chart remove`

use std::process::ExitCode;

use super::apply::print_text;
use super::args::Global;
use super::args_chart::Remove;
use super::confirm;
use super::operation::{carry_out, enter};
use super::plan_file::Saved;
use super::survey::{connect, load};
use crate::action::execute::Context;
use crate::cluster::facts::gather;
use crate::core::error::Result;
use crate::engine::Lease;
use crate::ops::release_removal;
use crate::plan::render;

const COMMAND: &str = "chart remove";

pub(super) async fn remove(args: &Remove, global: &Global) -> Result<ExitCode> {
    let (inv, release) = (load(&args.inventory.inventory)?, &args.release);
    let (saved, global) = &Saved::of(&args.file, &inv, global)?;
    let dry_run = args.dry_run || saved.is_written();
    let mut lease = Lease::acquire(&inv.cluster.name, COMMAND)?;
    let hosts = connect(&inv.control_planes(), global).await?;
    if !dry_run {
        enter(&mut lease, &inv, &hosts, global).await?;
    }
    let facts = gather(&inv, &hosts, global.concurrency).await?;
    let Some(plan) = release_removal(&Context::for_probes(&hosts, &inv), &facts, release).await? else {
        println!("no changes: cluster {} has no release {release}", inv.cluster.name);
        return Ok(ExitCode::SUCCESS);
    };
    print_text(global, &render(&plan, global.verbose));
    if !saved.settle(&plan)? || dry_run {
        return Ok(ExitCode::SUCCESS);
    }
    if !saved.is_given() {
        let warning =
            format!("This removes the release {release} from cluster {}, with the data above.", inv.cluster.name);
        confirm::typed(&release.to_string(), args.confirm.text.as_deref(), &warning)?;
    }
    carry_out(&plan, COMMAND, &inv, &hosts, None, global).await?;
    println!("{release}: removed");
    Ok(ExitCode::SUCCESS)
}
