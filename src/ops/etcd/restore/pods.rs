//! What a restore means for the pods that run: which ones stop, and whether a rollback can keep the others.

use crate::action::execute::Context;
use crate::cluster::state::etcd::running_pods::{EXACT_HINT, Obstacle};
use crate::core::error::{Error, Result};
use crate::core::escape::visible;
use crate::core::kubernetes::VERIFY_NAMESPACE;
use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Probe};
use crate::ops::Hosts;
use crate::plan::Restore;

/// The kubelet has a directory `NAMESPACE_NAME_UID` for each pod here, which can be read without the API.
const POD_LOGS: &str = "/var/log/pods";
/// How many pods of a host are named.
const NAMED: usize = 30;

/// Errors (`Refused`): the restore is to keep the running pods, and cannot.
pub(super) async fn refuse_running_pods(restore: &Restore<'_>, hosts: &Hosts, has_begun: bool) -> Result<()> {
    let Some(host) = restore.copies_pods_on() else { return Ok(()) };
    let answer = Context::for_probes(hosts, restore.inv).probe(&host, Obstacle::probe(restore.inv)).await?;
    let obstacle = Obstacle::read(&answer).map_err(|error| error.on(&host).hint(EXACT_HINT))?;
    // An interrupted run has copied the pods before it cleared this etcd.
    let Some(obstacle) = obstacle.filter(|obstacle| !has_begun || *obstacle != Obstacle::NoEtcd) else { return Ok(()) };

    let message = format!("the rollback cannot keep the running pods: {}; nothing was changed", obstacle.reason());
    let other_host = (obstacle == Obstacle::NoEtcd)
        .then_some("start etcd on the host, or select a control plane whose etcd runs with --on NAME");
    Err(other_host.into_iter().chain([EXACT_HINT]).fold(Error::refused(message).on(host), Error::hint))
}

/// A warning for each control plane that loses its applications.
pub(super) async fn stopped_pods(restore: &Restore<'_>, hosts: &Hosts) -> Vec<String> {
    let mut warnings = Vec::new();
    for node in restore.inv.control_planes() {
        if restore.keeps_pods(&node) || restore.bare.contains(&node.name) {
            continue;
        }

        let pods = pods_on(hosts, &node.name).await.unwrap_or_default();
        if pods.is_empty() && !node.role.runs_workloads() {
            continue;
        }
        let names = if pods.is_empty() { String::new() } else { format!(": {}", listed_up_to(NAMED, pods)) };
        warnings.push(format!("{}: its pods stop, and lose their emptyDir volumes{names}", node.name));
    }
    warnings
}

/// The pods of the user as `NAMESPACE/NAME`. `None` when they cannot be read.
async fn pods_on(hosts: &Hosts, host: &str) -> Option<Vec<String>> {
    let answer = hosts.get(host)?.probe(&[Probe::Dir(POD_LOGS.into())]).await.ok()?.pop()?;
    let Answer::Dir(directories) = answer else { return None };

    let pod = |directory: &String| match directory.split('_').collect::<Vec<_>>()[..] {
        [namespace, name, _] if !["kube-system", VERIFY_NAMESPACE].contains(&namespace) => {
            Some(visible(&format!("{namespace}/{name}")).to_string())
        }
        _ => None,
    };
    Some(directories.iter().filter_map(pod).collect())
}
