//! Names the applications that stop when a restore clears the control planes.

use crate::core::escape::visible;
use crate::core::refusal::listed_up_to;
use crate::host::{Answer, Probe};
use crate::ops::Hosts;
use crate::plan::Restore;

/// The kubelet has a directory `NAMESPACE_NAME_UID` for each pod here, which can be read without the API.
const POD_LOGS: &str = "/var/log/pods";
/// How many pods of a host are named.
const NAMED: usize = 30;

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

/// The pods outside kube-system as `NAMESPACE/NAME`. `None` when they cannot be read.
async fn pods_on(hosts: &Hosts, host: &str) -> Option<Vec<String>> {
    let answer = hosts.get(host)?.probe(&[Probe::Dir(POD_LOGS.into())]).await.ok()?.pop()?;
    let Answer::Dir(directories) = answer else { return None };

    let pod = |directory: &String| match directory.split('_').collect::<Vec<_>>()[..] {
        [namespace, name, _] if namespace != "kube-system" => Some(visible(&format!("{namespace}/{name}")).to_string()),
        _ => None,
    };
    Some(directories.iter().filter_map(pod).collect())
}
