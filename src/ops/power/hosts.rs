//! The hosts of a cluster that stops or starts, and the steps that they still need.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::facts::observe;
use crate::core::error::{Error, Result};
use crate::host::Probe;
use crate::inventory::Inventory;
use crate::ops::driver::env::together;
use crate::ops::{Env, Hosts, Site};
use crate::plan::{Installed, Step, StepId};

/// Connects to all hosts. With `--skip-unreachable` any of them may be missing, because hosts lose their power before
/// this command or do not get it back.
pub(super) async fn connect(env: &Env, inv: &Inventory) -> Result<Hosts> {
    let machines = inv.machines();
    let (hosts, errors) = env.connect_some(&machines).await;
    if !errors.is_empty() && (!env.skip_unreachable || hosts.is_empty()) {
        return Err(together(errors, machines.len()).hint("to continue without some hosts, pass --skip-unreachable"));
    }
    errors.iter().for_each(|error| env.warn(error.in_short()));
    Ok(hosts)
}

/// The hosts with a part of the cluster, the first control plane among them, and a warning for each other host.
///
/// Errors (`Refused`): no control plane is among them.
pub(super) fn installed(site: &Site<'_>) -> Result<(Installed, String, Vec<String>)> {
    let installed = Installed::of(site.inv, site.facts);
    let first = installed.planes.first().ok_or_else(|| no_control_plane(site.inv))?.name.clone();
    let warnings = unchanged(site, &installed);
    Ok((installed, first, warnings))
}

pub(super) fn no_control_plane(inv: &Inventory) -> Error {
    Error::refused(format!("no control plane of cluster {} answers; nothing was changed", inv.cluster.name))
        .hint("`provision status` shows the state of each host")
}

/// A warning for each host that the command does not change.
pub(super) fn unchanged(site: &Site<'_>, installed: &Installed) -> Vec<String> {
    let mut others = site.inv.machines();
    others.retain(|host| {
        installed.nodes().chain(&installed.units).chain(&installed.only_marked).all(|node| node.name != host.name)
    });
    let why =
        |name: &String| if site.hosts.contains_key(name) { "has no part of the cluster" } else { "does not answer" };
    others.iter().map(|host| format!("{}: the host {}, and is not changed", host.name, why(&host.name))).collect()
}

/// The ids of those of these steps whose probes show that nothing is left to do.
pub(super) async fn done<'a>(site: &Site<'_>, steps: impl Iterator<Item = &'a Step>) -> Result<BTreeSet<StepId>> {
    let probed =
        |step: &'a Step| (step, step.action.spec().through().unwrap_or(&step.host), step.action.spec().probes());
    let steps: Vec<_> = steps.map(probed).collect();
    let mut asked: BTreeMap<String, Vec<Probe>> = BTreeMap::new();
    for (_, host, probes) in &steps {
        asked.entry((*host).to_owned()).or_default().extend(probes.iter().cloned());
    }
    let answers = observe(site.hosts, &asked, site.env.probing.concurrency).await?;
    let is_done = |(step, host, probes): &&(&Step, &str, Vec<Probe>)| {
        let own: Option<Vec<_>> = probes.iter().map(|probe| answers.get(*host)?.get(probe).cloned()).collect();
        own.is_some_and(|own| step.action.spec().satisfied(&own))
    };
    Ok(steps.iter().filter(is_done).map(|(step, ..)| step.id.clone()).collect())
}
