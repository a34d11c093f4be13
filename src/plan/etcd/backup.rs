//! Scheduled backups. Every control plane creates its own, so no leader is needed, and backups continue as long as one
//! control plane is left. Pure.

pub(in crate::plan) mod snapshot;

use ipnet::IpNet;
use serde_json::json;

use crate::action;
use crate::action::Action;
use crate::backup::ENCRYPTION_CONFIG;
use crate::bundle::ArtifactKind;
use crate::cluster::facts::HostFacts;
use crate::cluster::state::etcd::space::QUOTA;
use crate::cluster::state::files::template::{snapshot_service, snapshot_timer};
use crate::core::PhaseId;
use crate::core::error::{Context as _, Error, Result};
use crate::core::escape::shell_quote;
use crate::core::node_paths::{
    BACKUP_DIR, EXPORT_RESULT, EXPORT_SCRIPT, SNAPSHOT_SERVICE_FILE, SNAPSHOT_SETTINGS, SNAPSHOT_TIMER_FILE,
};
use crate::inventory::{Arch, EtcdMode, Inventory, Node};
use crate::plan::desired::HostSteps;
use crate::plan::input::Input;
use crate::plan::model::StepId;

/// The timer of the scheduled backups.
pub(in crate::plan) const SNAPSHOT_TIMER: &str = "provision-etcd-snapshot.timer";
/// The unit that creates a backup.
const SERVICE: &str = "provision-etcd-snapshot.service";

/// Whether this host creates scheduled backups.
pub(in crate::plan) fn takes_backups(inv: &Inventory, node: &Node) -> bool {
    inv.backup.schedule.is_some() && node.role.is_control_plane()
}

/// Whether this host restores snapshots into an etcd of its own, and therefore needs its program.
pub(in crate::plan) fn drills(inv: &Inventory, node: &Node) -> bool {
    inv.backup.drills() && node.role.is_control_plane() && inv.etcd.is_ours()
}

/// The steps of one host, in the phase of its join. They come after `after`, the last step of an upgrade, so that a
/// backup never names a version that the cluster does not have yet. Without a schedule, an earlier one is removed.
pub(in crate::plan) fn snapshots(
    input: &Input<'_>,
    node: &Node,
    phase: PhaseId,
    after: Option<StepId>,
    steps: &mut HostSteps<'_>,
) -> Result<()> {
    let Some(schedule) = input.inv.backup.schedule.as_ref().filter(|_| takes_backups(input.inv, node)) else {
        if input.facts.hosts.get(&node.name).is_some_and(|h| h.snapshot_timer) {
            unscheduled(phase, steps);
        }
        return Ok(());
    };
    let file =
        |path: &str, content: String| Action::WriteFile(action::WriteFile { path: path.into(), content, mode: 0o644 });
    running_program(input, node, phase, steps)?;
    let why = "settings of the scheduled backups";
    steps.add(phase, "backup-settings", file(SNAPSHOT_SETTINGS, settings(input.inv, node)?), why);
    steps.after(after);
    let (export, is_stacked) = (input.inv.backup.export.as_ref(), input.inv.etcd.mode == EtcdMode::Stacked);
    if let Some(command) = export {
        let script = file(EXPORT_SCRIPT, export_script(input.inv, command));
        steps.add(phase, "backup-export", script, format!("runs after each backup: {command:?}"));
    }
    steps.add(
        phase,
        "backup-service",
        file(SNAPSHOT_SERVICE_FILE, snapshot_service(&node.name, export.map(|_| EXPORT_SCRIPT), is_stacked)?),
        "unit that creates a backup",
    );
    steps.add(phase, "backup-timer", file(SNAPSHOT_TIMER_FILE, snapshot_timer(schedule)?), "schedule of the backups");
    // The timer starts this unit. systemd only has to load its current file.
    let unit = |name: &str, active| {
        Action::Unit(action::Unit { name: name.into(), enabled: true, active, started_after: Vec::new() })
    };
    steps.add(phase, "backup-service-read", unit(SERVICE, None), "systemd must load the unit for backups");
    steps.add(
        phase,
        "backup-schedule",
        unit(SNAPSHOT_TIMER, Some(true)),
        "backups must run on the schedule of the inventory",
    );
    Ok(())
}

/// Whether the default backups need a program that the bundle does not contain.
pub(in crate::plan) fn lacks_program(input: &Input<'_>, arch: Arch) -> bool {
    input.inv.protection.has_default_schedule && input.parts.get(ArtifactKind::Binary, "provision", arch).is_err()
}

/// Installs the running program, if the bundle has none.
///
/// Errors (`Refused`): it is for another architecture.
fn running_program(input: &Input<'_>, node: &Node, phase: PhaseId, steps: &mut HostSteps<'_>) -> Result<()> {
    let arch = input.facts.hosts.get(&node.name).and_then(HostFacts::arch);
    let Some(arch) = arch.filter(|arch| lacks_program(input, *arch)) else { return Ok(()) };
    if Arch::from_uname(std::env::consts::ARCH) != Some(arch) {
        let message = format!("its backups need provision for {}, and the bundle has none", arch.as_str());
        return Err(Error::refused(format!("{message}; nothing was changed"))
            .on(&node.name)
            .hint("run the command on a machine of that architecture")
            .hint("or set backup.schedule and sources.provision, and build the bundle again")
            .hint("to go without scheduled backups, set backup.schedule to \"never\""));
    }

    let install = action::InstallProgram { version: env!("CARGO_PKG_VERSION").into() };
    steps.add(phase, "backup-program", Action::InstallProgram(install), "it creates the scheduled backups");
    Ok(())
}

fn export_script(inv: &Inventory, command: &str) -> String {
    let variables =
        [("cluster", inv.cluster.name.as_str()), ("dir", BACKUP_DIR), ("result", EXPORT_RESULT), ("command", command)];
    let lines = variables.map(|(name, value)| format!("{name}={}\n", shell_quote(value)));
    format!("# Written by provision\n{}{}", lines.concat(), include_str!("backup/export_backup.sh"))
}

/// Removes the schedule. The file of the timer is removed last, because these steps are planned as long as it exists.
fn unscheduled(phase: PhaseId, steps: &mut HostSteps<'_>) {
    let stop = Action::Unit(action::Unit {
        name: SNAPSHOT_TIMER.into(),
        enabled: false,
        active: Some(false),
        started_after: Vec::new(),
    });
    let why = "the inventory turns scheduled backups off; existing backups stay";
    steps.add(phase, "backup-schedule", stop, why);
    for (what, path) in [
        ("backup-settings", SNAPSHOT_SETTINGS),
        ("backup-service", SNAPSHOT_SERVICE_FILE),
        ("backup-timer", SNAPSHOT_TIMER_FILE),
    ] {
        steps.add(phase, what, Action::RemoveFile(action::RemoveFile { path: path.into() }), why);
    }
}

/// An inventory of this host and the hosts of etcd with only the settings that a backup needs, so that the file changes only when they do. It
/// has only the networks of the host's IP family, because an inventory is invalid when its networks do not fit the
/// address of the host.
fn settings(inv: &Inventory, node: &Node) -> Result<String> {
    let own = |nets: &[IpNet]| -> Vec<String> {
        let family = nets.iter().filter(|net| net.addr().is_ipv4() == node.address.is_ipv4());
        family.map(ToString::to_string).collect()
    };
    let host = |node: &Node, role: &str| json!({ "name": node.name, "address": node.address, "role": role });
    let members = inv.etcd_nodes();
    let others = members.iter().filter(|member| member.name != node.name).map(|member| host(member, "etcd"));
    let hosts: Vec<_> = std::iter::once(host(node, "control-plane")).chain(others).collect();

    let mut settings = json!({
        "cluster": { "name": inv.cluster.name, "version": inv.cluster.version },
        "network": {
            "pods": own(&inv.network.pods),
            "services": own(&inv.network.services),
            "node_prefix": inv.network.node_prefix,
            "node_prefix_v6": inv.network.node_prefix_v6,
        },
        "endpoint": { "mode": "first-node" },
        "backup": { "recipients": inv.backup.recipients, "keep": inv.backup.keep, "drill": inv.backup.drills() },
        "hosts": hosts,
    });
    if !members.is_empty() {
        settings["etcd"] = json!({ "mode": "external", "hosts": inv.etcd.hosts });
    }
    if let Some(bytes) = inv.etcd.extra_args.get(QUOTA) {
        settings["etcd"]["extra_args"] = json!({ QUOTA: bytes });
    }
    if let Some(words) = &inv.backup.allow_unencrypted {
        settings["backup"]["allow_unencrypted"] = json!(words);
    }
    if let Some(path) = inv.apiserver.extra_args.get(ENCRYPTION_CONFIG) {
        settings["apiserver"] = json!({ "extra_args": { ENCRYPTION_CONFIG: path } });
    }
    let text = toml::to_string(&settings).context(|| "failed to write the settings of scheduled backups".into())?;
    Ok(format!("# Written by provision: settings of the scheduled backups of this control plane\n{text}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::parse;

    #[test]
    fn backup_settings_are_a_valid_inventory_with_any_networks() -> Result<()> {
        let v4 = "pods = [\"172.20.0.0/16\"]\nservices = [\"172.21.0.0/16\"]";
        let v6 = "pods = [\"fd00:244::/56\"]\nservices = [\"fd00:96::/112\"]";
        for (address, network) in [("10.96.0.7", v4), ("10.244.0.7", v4), ("2001:db8::7", v6)] {
            let text = format!(
                "[cluster]\nname = \"t\"\nversion = \"1.36.2\"\n[endpoint]\nmode = \"first-node\"\n[network]\n{network}\n\
                 [backup]\nallow_unencrypted = \"I accept backups that anybody can read\"\n\
                 [[hosts]]\nname = \"cp1\"\naddress = \"{address}\"\nrole = \"control-plane\"\n"
            );
            let inv = parse(&text).unwrap_or_else(|d| panic!("{address}: {d:?}")).inventory;
            for node in inv.nodes() {
                let written = settings(&inv, &node)?;
                let read = parse(&written).unwrap_or_else(|d| panic!("{written}: {d:?}")).inventory;
                assert_eq!(read.network, inv.network);
            }
        }
        Ok(())
    }
}
