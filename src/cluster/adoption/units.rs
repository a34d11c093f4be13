//! The settings of the units of the kubelet and of containerd that those of provision lack.

use serde_json::{Value, json};

use super::answers::Nodes;
use super::draft::Draft;
use crate::cluster::state::files::template::{containerd_unit, kubelet_unit};
use crate::core::node_paths::UNIT_DIR;

/// How the keys of `[Service]` begin that limit or place the process and its containers.
const CARRIED: [&str; 10] =
    ["CPU", "ExecStartPre", "IO", "IPAddress", "Limit", "Memory", "Nice", "OOMScoreAdjust", "Slice", "TasksMax"];
/// The keys whose effect the unit of provision has too, or that the arguments of the running process show.
const REPLACED: [&str; 8] =
    ["Delegate", "EnvironmentFile", "ExecStart", "KillMode", "Restart", "RestartSec", "StartLimitInterval", "Type"];

/// The lines of `[Service]` with their keys.
fn service(unit: &str) -> Vec<(String, String)> {
    let joined = unit.replace("\\\n", " ");
    let lines = joined.lines().map(str::trim).skip_while(|line| *line != "[Service]").skip(1);
    let lines = lines.take_while(|line| !line.starts_with('[')).filter(|line| !line.starts_with(['#', ';']));
    lines.filter_map(|line| Some((line.split_once('=')?.0.trim().to_owned(), line.to_owned()))).collect()
}

/// The entries of `[[files]]` with a drop-in for each unit that has such settings.
pub(super) fn unit_settings(draft: &mut Draft, nodes: &Nodes) -> Vec<Value> {
    let mut files = Vec::new();
    for (at, (unit, ours)) in [("kubelet", kubelet_unit()), ("containerd", containerd_unit())].into_iter().enumerate() {
        let (ours, mut first) = (service(&ours.unwrap_or_default()), None);
        let path = format!("{UNIT_DIR}/{unit}.service.d/05-adopted.conf");
        for (name, node) in nodes {
            let mut own = service(&node.units[at]);
            // provision loads the kernel modules at boot, and kubeadm's variables only carry arguments.
            let is_covered = |line: &str| line.contains("/modprobe ") || line.starts_with("Environment=\"KUBELET_");
            own.retain(|entry| !ours.contains(entry) && !REPLACED.contains(&entry.0.as_str()) && !is_covered(&entry.1));
            let (carried, lost): (Vec<_>, Vec<_>) =
                own.into_iter().partition(|(key, _)| CARRIED.iter().any(|start| key.starts_with(start)));
            for (key, _) in lost {
                draft.changed(
                    name,
                    format!("{unit}.service loses its {key}"),
                    format!("to keep it, add a drop-in of {unit} to [[files]]"),
                );
            }
            let (other, settings) = first.get_or_insert_with(|| (name, carried.clone()));
            if *settings != carried {
                let hint = format!(
                    "move the limits from the unit to a file in {UNIT_DIR}/{unit}.service.d on all nodes, and run `systemctl daemon-reload`"
                );
                draft.refuse(name, format!("{unit}.service has other limits than on {other}"), hint);
            }
        }
        let Some((_, settings)) = first.filter(|(_, settings)| !settings.is_empty()) else { continue };
        let (mut keys, lines): (Vec<String>, Vec<String>) = settings.into_iter().unzip();
        keys.dedup();
        draft.kept("", format!("settings of {unit}.service: {}", keys.join(", ")), format!("in [[files]], as {path}"));
        files.push(json!({ "path": path, "content": format!("[Service]\n{}\n", lines.join("\n")) }));
    }
    files
}
