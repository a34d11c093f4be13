//! `provision node remove`

use std::process::ExitCode;

use super::args::Global;
use super::args_node::Remove;
use super::confirm;
use super::node::Leaving;
use super::plan_file::Saved;
use super::survey::load;
use crate::core::error::Result;
use crate::plan::{Stage, removal};

pub(super) async fn remove(args: &Remove, global: &Global) -> Result<ExitCode> {
    let mut names: Vec<String> = Vec::new();
    for name in &args.names {
        if !names.contains(name) {
            names.push(name.clone());
        }
    }
    let inv = load(&args.inputs.inventory.inventory)?;
    let (saved, global) = &Saved::of(&args.file, &inv, global)?;
    let leaving = Leaving::begin("node remove", inv, &args.inputs, names, None, saved, global).await?;
    let cluster_state = leaving.cluster_state_without().await?;
    let mut stages = removal(&leaving.inv, &cluster_state, &leaving.names)?;
    leaving.drains(&mut stages).await?;
    leaving.foresee(&leaving.rest()?).await?;
    if !saved.settle(&leaving.plan(&stages)?)? {
        return Ok(ExitCode::SUCCESS);
    }
    if !saved.is_given() {
        let names = leaving.names.join(",");
        confirm::typed(&names, args.confirm.text.as_deref(), &warning(&leaving, &stages))?;
    }
    let operation = leaving.operation()?;
    let result = leaving.carry_out(&operation, stages).await;
    operation.end(result)?;
    leaving.print_result(&args.inputs.inventory.inventory)?;
    Ok(ExitCode::SUCCESS)
}

/// The description of the changes for the confirmation.
pub(super) fn warning(leaving: &Leaving<'_>, stages: &[Stage]) -> String {
    let mut text = format!("{} will leave cluster {}:", leaving.names.join(", "), leaving.inv.cluster.name);
    for stage in stages {
        match stage {
            Stage::Steps(steps) => steps.iter().for_each(|s| text += &format!("\n  {}: {}", s.host, s.title())),
            Stage::Settle { without } => {
                text += &format!("\n  all others: match the inventory without {}", without.join(", "));
            }
        }
    }
    text
}
