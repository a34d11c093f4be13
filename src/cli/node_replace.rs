//! `provision node replace`

use std::process::ExitCode;

use super::args::Global;
use super::args_node::Replace;
use super::confirm;
use super::node::Leaving;
use super::node_remove::warning;
use super::plan_file::Saved;
use super::survey::load;
use crate::core::error::Result;
use crate::plan::{Order, Stage, api_unreachable, has_joined, may_replace, order, removal, without};

pub(super) async fn replace(args: &Replace, global: &Global) -> Result<ExitCode> {
    let (old, new) = (&args.old, args.new.as_str());
    let inv = load(&args.inputs.inventory.inventory)?;
    let (saved, global) = &Saved::of(&args.file, &inv, global)?;
    let names = vec![old.clone()];
    let leaving = Leaving::begin("node replace", inv, &args.inputs, names, Some(new), saved, global).await?;
    let inv = &leaving.inv;
    // If the node to replace is the only control plane, provision reads the state of the cluster there until the new
    // one has joined.
    let cluster_state = match leaving.cluster_state(&leaving.rest()?).await? {
        Some(cluster_state) => cluster_state,
        None => leaving.cluster_state(inv).await?.ok_or_else(|| api_unreachable(false))?,
    };
    may_replace(inv, &cluster_state, old, new)?;
    match order(inv, &cluster_state, old) {
        Order::JoinFirst { without: gone, first } => {
            let first = Stage::Steps(first);
            let mut foreseen = vec![first.clone()];
            if let Ok(mut later) = removal(inv, &cluster_state, &leaving.names) {
                // A forbidden loss of pods must be refused before the new node joins.
                leaving.drains(&mut later).await?;
                foreseen.extend(later);
            }
            leaving.foresee(&without(inv, &gone)?).await?;
            if !saved.settle(&leaving.plan(&foreseen)?)? {
                return Ok(ExitCode::SUCCESS);
            }
            if !saved.is_given() {
                let text = warning(&leaving, std::slice::from_ref(&first));
                let text =
                    format!("{text}\n  {new}: joins the cluster\n  {old}: leaves the cluster once {new} is healthy");
                confirm::typed(old, args.confirm.text.as_deref(), &text)?;
            }
            let operation = leaving.operation()?;
            let work = async {
                leaving.carry_out(&operation, vec![first, Stage::Settle { without: gone }]).await?;
                has_joined(inv, &leaving.cluster_state_without().await?, old, new)?;
                leaving.carry_out(&operation, leave(&leaving).await?).await
            };
            let result = work.await;
            operation.end(result)?;
        }
        Order::LeaveFirst => {
            // Everything that can be checked without the new node is checked before the confirmation.
            let stages = leave(&leaving).await?;
            leaving.foresee(&leaving.rest()?).await?;
            if !saved.settle(&leaving.plan(&stages)?)? {
                return Ok(ExitCode::SUCCESS);
            }
            if !saved.is_given() {
                confirm::typed(old, args.confirm.text.as_deref(), &warning(&leaving, &stages))?;
            }
            let operation = leaving.operation()?;
            let result = leaving.carry_out(&operation, stages).await;
            operation.end(result)?;
        }
    }
    leaving.print_result(&args.inputs.inventory.inventory)?;
    Ok(ExitCode::SUCCESS)
}

/// The stages in which the old node leaves. If an earlier run has removed it, only the new node and the other hosts
/// remain.
async fn leave(leaving: &Leaving<'_>) -> Result<Vec<Stage>> {
    let cluster_state = leaving.cluster_state_without().await?;
    let old = &leaving.names[0];
    if !cluster_state.knows(&leaving.inv, old) {
        return Ok(vec![Stage::Settle { without: leaving.names.clone() }]);
    }
    let mut stages = removal(&leaving.inv, &cluster_state, &leaving.names)?;
    leaving.drains(&mut stages).await?;
    Ok(stages)
}
