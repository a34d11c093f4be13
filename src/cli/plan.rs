//! `provision plan`

use std::path::Path;
use std::process::ExitCode;

use super::args::Global;
use super::args_common::Inputs;
use super::args_plan::Request;
use super::survey::{bundle_of, connect, load, open_bundle, survey};
use crate::core::error::{Context as _, Result};
use crate::core::write_private;
use crate::plan::render;
use crate::report::Format;

/// The exit code when changes are pending.
const PENDING: u8 = 2;

pub(super) async fn plan(
    inputs: &Inputs,
    out: Option<&Path>,
    request: &Request,
    detailed: bool,
    global: &Global,
) -> Result<ExitCode> {
    let inv = load(&inputs.inventory.inventory)?;
    let bundle = open_bundle(&bundle_of(inputs)?, &inv)?;
    let hosts = connect(&inv.machines(), global).await?;
    let mut found = survey(&inv, &bundle, &hosts, global).await?;
    crate::ops::describe_upgrades(&inv, &bundle, &hosts, &mut found).await;
    found.change = request.change()?;
    let json = || serde_json::to_string_pretty(&found).context(|| "failed to write the plan".into());
    if let Some(out) = out {
        // The plan shows weak points of the cluster, so only the owner may read it.
        write_private(out, (json()? + "\n").as_bytes())?;
    }
    match global.format {
        Format::Json => println!("{}", json()?),
        Format::Text => print!("{}", render(&found, global.verbose)),
    }
    if global.verbose {
        for (name, host) in &hosts {
            eprintln!("{name}: {} round trips", host.round_trips());
        }
    }
    Ok(if detailed && !found.steps.is_empty() { ExitCode::from(PENDING) } else { ExitCode::SUCCESS })
}
