//! The protections that a cluster does not have.

use super::input::StatusInput;
use crate::cluster::facts::HostFacts;

/// Returns a line for each protection that a control plane lacks, with the way to get it.
pub(super) fn missing(seen: &StatusInput<'_>) -> Vec<String> {
    let inv = seen.inv;
    let planes = inv.control_planes().into_iter().filter_map(|node| seen.facts.hosts.get(&node.name));
    let planes: Vec<&HostFacts> = planes.filter(|host| host.upgrade.has_api_server()).collect();

    let mut lines = Vec::new();
    let mut add = |what: &str, is_declined: bool, key: &str| {
        let how = if is_declined { format!("{key} declines it") } else { "run `provision apply`".to_owned() };
        lines.push(format!("{what}: {how}"));
    };
    if planes.iter().any(|host| !host.upgrade.has_encryption) {
        add("encryption of Secrets", inv.protection.declines_encryption, "security.encryption");
    }
    if planes.iter().any(|host| !host.upgrade.has_audit_log) {
        let is_declined = inv.security.audit_log == Some(false);
        add("an audit log", is_declined, "security.audit_log");
    }
    let may_back_up = inv.protection.declines_schedule || inv.wants_scheduled_backups();
    if may_back_up && planes.iter().any(|host| !host.snapshot_timer) {
        add("a schedule for backups", inv.protection.declines_schedule, "backup.schedule");
    }
    lines
}
