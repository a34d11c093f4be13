//! The status of several clusters as one table.

use super::backups::age;
use super::hosts::Health;
use super::model::Status;
use super::text::{aligned, mark};

/// Returns a row for each cluster.
#[must_use]
pub fn estate(all: &[Status]) -> String {
    let header = ["cluster", "health", "Kubernetes", "hosts", "certificate", "backup", "drift"].map(str::to_owned);
    aligned(header, all.iter().map(|status| (mark(status.health()), cells(status))))
}

fn cells(status: &Status) -> [String; 7] {
    let health = match status.health() {
        _ if status.stopped => "STOPPED",
        Health::Healthy => "healthy",
        Health::Attention => "attention",
        Health::Bare | Health::Bad => "NOT HEALTHY",
    };
    let unknown = || "unknown".to_owned();
    let mut versions: Vec<&str> = status.hosts.iter().filter_map(|host| host.kubelet.as_deref()).collect();
    versions.sort_unstable();
    versions.dedup();
    let versions = match status.hosts.iter().any(|host| host.skew) {
        _ if versions.is_empty() => unknown(),
        true => format!("{}, wanted {}", versions.join(" "), status.version),
        false => status.version.clone(),
    };
    let healthy = status.hosts.iter().filter(|host| host.health == Health::Healthy).count();
    let backups = || status.hosts.iter().filter_map(|host| host.backups.as_ref());
    let planes = || status.hosts.iter().filter(|host| host.role.is_control_plane());
    let backup = match backups().filter_map(|of| Some((of.age_s?, of.unproved))).min() {
        Some((age_s, unproved)) => format!("{} old{}", age(age_s), if unproved { ", not proved" } else { "" }),
        None if status.api_host.is_none() => unknown(),
        None if !status.backups_scheduled => "no schedule".into(),
        None if planes().all(|host| host.backups.is_some()) => "none yet".into(),
        None => unknown(),
    };
    [
        status.cluster.clone(),
        health.into(),
        versions,
        format!("{healthy} of {}", status.hosts.len()),
        status.certificate.as_ref().map_or_else(unknown, |first| format!("{} days", first.days_left)),
        backup,
        status.api_host.as_ref().map_or_else(unknown, |_| status.drift.len().to_string()),
    ]
}
