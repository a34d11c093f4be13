//! Checks that the pod network and the components of the platform do their jobs.

use serde::Serialize;

use crate::core::error::{Error, Kind, Result};
use crate::inventory::Inventory;
use crate::ops::driver::exercise::{exercise, refuse_restoring};
use crate::ops::driver::recorder::Recorder;
use crate::ops::{Env, Hosts};
use crate::plan::{Plan, Step, verification};

const COMMAND: &str = "verify";

/// The result of the checks of the pod network or of one component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Verdict {
    pub name: String,
    /// What the checks show.
    pub checks: String,
    pub passed: bool,
    /// Why they failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The parts of the checks that could not run at this site.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
}

/// The checks with these names, or all.
fn chosen(inv: &Inventory, host: &str, names: &[String]) -> Result<Vec<(String, Step)>> {
    let mut all = verification(inv, host);
    if let Some(unknown) = names.iter().find(|name| all.iter().all(|(own, _)| own != *name)) {
        let known: Vec<&str> = all.iter().map(|(name, _)| name.as_str()).collect();
        return Err(Error::new(Kind::Usage, format!("the inventory has no checks of {unknown}"))
            .hint(format!("use one of {}", known.join(", "))));
    }
    all.retain(|(name, _)| names.is_empty() || names.contains(name));
    Ok(all)
}

/// Runs the checks with these names, or all. A check that fails does not stop the others, and `report` gets the results
/// of all.
///
/// Errors: a check failed; no control plane answers; another operation has the lease (`Refused`).
pub async fn verify(env: &Env, inv: &Inventory, names: &[String], report: impl FnOnce(&[Verdict])) -> Result<()> {
    chosen(inv, "", names)?;
    let lease = env.lock(inv, COMMAND)?;
    let (mut hosts, errors) = env.connect_some(&inv.control_planes()).await;
    errors.iter().for_each(|error| env.warn(error.in_short()));
    let facts = env.gather(inv, &hosts).await?;
    facts.refuse_stopped(inv)?;
    facts.refuse_split(inv)?;
    hosts.retain(|name, _| facts.is_claimed(inv, name));
    let Some(host) = facts.api_host.as_ref().filter(|host| hosts.contains_key(*host)) else {
        let message = format!("no control plane of cluster {} answers; nothing was checked", inv.cluster.name);
        return Err(Error::failed(message).hint("`provision status` shows the state of each host"));
    };
    refuse_restoring(&facts)?;
    let steps = chosen(inv, host, names)?;
    let work = async |recorder: &Recorder<'_>| {
        let all = each(recorder, inv, &hosts, steps).await?;
        report(&all);
        let failed: Vec<&str> = all.iter().filter(|one| !one.passed).map(|one| one.name.as_str()).collect();
        if failed.is_empty() {
            Ok(())
        } else {
            Err(Error::failed(format!("the checks of {} failed", failed.join(", "))))
        }
    };
    exercise((env, inv, &hosts), (COMMAND, lease), async { Ok(()) }, work).await
}

async fn each(
    recorder: &Recorder<'_>,
    inv: &Inventory,
    hosts: &Hosts,
    steps: Vec<(String, Step)>,
) -> Result<Vec<Verdict>> {
    let mut all = Vec::new();
    for (name, step) in steps {
        let checks = step.reason.clone();
        let plan = Plan::of(&inv.cluster.name, vec![step]);
        let error = match recorder.execute(recorder.context(inv, hosts, None), &plan).await {
            Err(error) if error.kind() != Kind::Failed => return Err(error),
            result => result.err().map(|error| error.report()),
        };
        all.push(Verdict { name, checks, passed: error.is_none(), error, unchecked: recorder.outcomes().unchecked });
    }
    Ok(all)
}
