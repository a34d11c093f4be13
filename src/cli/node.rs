//! The common parts of `provision node remove` and `provision node replace`.

use std::path::Path;

use serde::Serialize;

use super::args::Global;
use super::args_common::Inputs;
use super::operation::{Operation, enter};
use super::plan_file::Saved;
use super::reset::refuse_foreign;
use super::survey::{bundle_of, connect, connect_some, open_bundle, survey};
use crate::bundle::Bundle;
use crate::cluster::facts::{ClusterState, Finding, cluster_state, gather, observe, preflight};
use crate::core::error::{Context as _, Result};
use crate::engine::Lease;
use crate::inventory::{Inventory, Node};
use crate::ops::{Hosts, drains, inventory_digest, refuse};
use crate::plan::{Plan, Stage, api_unreachable, assemble, beyond, desired, questions, without};
use crate::report::Format;

/// A cluster from which nodes are removed.
pub(super) struct Leaving<'a> {
    pub(super) command: &'static str,
    pub(super) inv: Inventory,
    pub(super) bundle: Bundle,
    /// The connected hosts: all hosts that stay, and those that leave if they answer.
    pub(super) hosts: Hosts,
    pub(super) names: Vec<String>,
    /// The host that replaces them.
    pub(super) joins: Option<&'a str>,
    pub(super) global: &'a Global,
    _lease: Lease,
}

impl<'a> Leaving<'a> {
    /// Connects to all hosts. A host that leaves may be unreachable.
    pub(super) async fn begin(
        command: &'static str,
        inv: Inventory,
        inputs: &Inputs,
        names: Vec<String>,
        joins: Option<&'a str>,
        saved: &Saved,
        global: &'a Global,
    ) -> Result<Self> {
        let rest = without(&inv, &names)?;
        let bundle = open_bundle(&bundle_of(inputs)?, &inv)?;
        let mut lease = Lease::acquire(&inv.cluster.name, command)?;
        let leaving: Vec<Node> = inv.nodes().into_iter().filter(|n| names.contains(&n.name)).collect();
        let mut hosts = connect(&rest.machines(), global).await.map_err(|e| {
            e.hint("all other hosts must answer; remove those that are lost for good in one `provision node remove`")
        })?;
        let (answering, errors) = connect_some(&leaving, global).await;
        for error in errors {
            eprintln!("Warning: {}; provision treats the host as lost", error.in_short());
        }
        hosts.extend(answering);
        if !saved.is_written() {
            enter(&mut lease, &inv, &hosts, global).await?;
        }
        refuse_foreign(&inv, &gather(&inv, &hosts, global.concurrency).await?, &leaving)?;
        Ok(Self { command, inv, bundle, hosts, names, joins, global, _lease: lease })
    }

    /// The inventory without the nodes that leave.
    pub(super) fn rest(&self) -> Result<Inventory> {
        without(&self.inv, &self.names)
    }

    /// The state of the cluster, from the control planes of `stay`. `None` when none of them answers.
    pub(super) async fn cluster_state(&self, stay: &Inventory) -> Result<Option<ClusterState>> {
        cluster_state(stay, &self.hosts, &self.names, self.global.concurrency).await
    }

    /// The state of the cluster, from the control planes that remain after the command.
    ///
    /// Errors (`Refused`): none of them answers.
    pub(super) async fn cluster_state_without(&self) -> Result<ClusterState> {
        match self.cluster_state(&self.rest()?).await? {
            Some(cluster_state) => Ok(cluster_state),
            None => Err(api_unreachable(self.cluster_state(&self.inv).await?.is_some())),
        }
    }

    /// Checks before any change that the other hosts can match the inventory `stay`, and that the inventory has no
    /// other pending changes.
    pub(super) async fn foresee(&self, stay: &Inventory) -> Result<()> {
        let facts = gather(stay, &self.hosts, self.global.concurrency).await?;
        // Findings about the nodes that leave do not matter.
        let about = |f: &Finding| !self.names.contains(&f.host);
        refuse(&preflight(stay, &facts).into_iter().filter(about).collect::<Vec<_>>())?;
        let wanted = desired(stay, self.bundle.manifest(), &facts)?;
        let answers = observe(&self.hosts, &questions(&wanted), self.global.concurrency).await?;
        let mut steps = assemble(&wanted, &answers);
        drains(stay, &self.hosts, &mut steps, self.global.concurrency).await?;
        beyond(&steps, self.joins)
    }

    /// Adds the pods that each drain loses to the reason of its step.
    ///
    /// Errors (`Refused`): the inventory does not allow the loss.
    pub(super) async fn drains(&self, stages: &mut [Stage]) -> Result<()> {
        for stage in stages {
            if let Stage::Steps(steps) = stage {
                drains(&self.inv, &self.hosts, steps, self.global.concurrency).await?;
            }
        }
        Ok(())
    }

    /// The plan that is approved: these stages, and as warnings what follows from them.
    pub(super) fn plan(&self, stages: &[Stage]) -> Result<Plan> {
        let mut plan = Plan::of(&self.inv.cluster.name, Vec::new());
        plan.inputs.inventory = inventory_digest(&self.inv)?;
        plan.inputs.bundle = self.bundle.manifest().digest();
        for stage in stages {
            match stage {
                Stage::Steps(steps) => plan.steps.extend(steps.iter().cloned()),
                Stage::Settle { without } => plan.warnings.push(format!(
                    "all other hosts are then changed to match the inventory without {}",
                    without.join(", ")
                )),
            }
        }
        if let Some(new) = self.joins {
            plan.warnings.push(format!("{new} joins the cluster in place of {}", self.names.join(", ")));
        }
        Ok(plan)
    }

    /// Begins the operation, after the confirmation.
    pub(super) fn operation(&self) -> Result<Operation> {
        Operation::begin(self.command, &self.inv, self.global)
    }

    pub(super) async fn carry_out(&self, operation: &Operation, stages: Vec<Stage>) -> Result<()> {
        for stage in stages {
            match stage {
                Stage::Steps(steps) => {
                    self.run(operation, &Plan::of(&self.inv.cluster.name, steps), &self.inv).await?;
                }
                Stage::Settle { without } => self.settle(operation, &without).await?,
            }
        }
        Ok(())
    }

    /// Plans and applies the inventory without the hosts `gone` on all other hosts.
    async fn settle(&self, operation: &Operation, gone: &[String]) -> Result<()> {
        let rest = without(&self.inv, gone)?;
        let own = |name: &String| rest.hosts.iter().any(|h| h.name == *name);
        let hosts: Hosts = self.hosts.iter().filter(|(n, _)| own(n)).map(|(n, h)| (n.clone(), h.clone())).collect();
        let plan = operation.unless_stopped(survey(&rest, &self.bundle, &hosts, self.global)).await?;
        beyond(&plan.steps, self.joins)?;
        self.run(operation, &plan, &rest).await
    }

    async fn run(&self, operation: &Operation, plan: &Plan, inv: &Inventory) -> Result<()> {
        if plan.steps.is_empty() {
            return Ok(());
        }
        operation.run(plan, inv, &self.hosts, Some(&self.bundle)).await.map(drop)
    }

    /// Prints the removed nodes, and what the user still has to do.
    pub(super) fn print_result(&self, path: &Path) -> Result<()> {
        let text = crate::inventory::read(path).unwrap_or_default();
        let gone: Vec<Gone<'_>> = self.names.iter().map(|name| self.gone(name, &text)).collect();
        if self.global.format == Format::Json {
            let report = Report { cluster: &self.inv.cluster.name, removed: &gone, joined: self.joins };
            let text = serde_json::to_string_pretty(&report).context(|| "failed to write the report".into())?;
            println!("{text}");
            return Ok(());
        }
        for one in &gone {
            println!("{} is removed from cluster {}; {}", one.name, self.inv.cluster.name, one.host.words());
            if one.host != Fate::NotInInventory {
                let line = one.line.map(|n| format!(":{n}")).unwrap_or_default();
                let registry =
                    if self.inv.registry.hosts.contains(one.name) { ", and from [registry] hosts" } else { "" };
                println!(
                    "  remove its [[hosts]] from {}{line}{registry}: `provision apply` would join it again",
                    path.display()
                );
            }
        }
        Ok(())
    }

    fn gone<'n>(&self, name: &'n String, text: &str) -> Gone<'n> {
        let host = match (self.inv.hosts.iter().any(|h| h.name == *name), self.hosts.contains_key(name)) {
            (true, true) => Fate::Reset,
            (true, false) => Fate::Unreachable,
            _ => Fate::NotInInventory,
        };
        Gone { name, host, line: line_of(text, name) }
    }
}

#[derive(Serialize)]
struct Report<'a> {
    cluster: &'a str,
    removed: &'a [Gone<'a>],
    joined: Option<&'a str>,
}

/// A node that was removed.
#[derive(Serialize)]
struct Gone<'a> {
    name: &'a String,
    host: Fate,
    /// The line of the inventory on which its `[[hosts]]` starts.
    line: Option<usize>,
}

/// What happened to the host of a removed node.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Fate {
    Reset,
    Unreachable,
    NotInInventory,
}

impl Fate {
    fn words(self) -> &'static str {
        match self {
            Self::Reset => "its host is reset",
            Self::Unreachable => {
                "its host does not answer and is not reset: wipe it before you start it, or its kubelet registers again"
            }
            Self::NotInInventory => {
                "its host is not in the inventory and is not reset: wipe it, or its kubelet registers again"
            }
        }
    }
}

/// The number of the line, from 1, on which the `[[hosts]]` with this name starts.
fn line_of(text: &str, name: &str) -> Option<usize> {
    let wanted = format!("\"{name}\"");
    let mut begins = None;
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.starts_with('[') {
            begins = (line == "[[hosts]]").then_some(number + 1);
        }
        if let (Some(begins), Some((key, value))) = (begins, line.split_once('='))
            && key.trim() == "name"
            && value.trim().starts_with(&wanted)
        {
            return Some(begins);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::line_of;

    #[test]
    fn host_entry_in_the_inventory_text_is_located_by_exact_name() {
        let text = "[cluster]\nname = \"w1\"\n[[hosts]]\nname = \"w10\"\n\n[[hosts]]\n  role = \"worker\"\nname=\"w1\" # old\n";
        assert_eq!((line_of(text, "w1"), line_of(text, "w10"), line_of(text, "w2")), (Some(6), Some(3), None));
    }
}
