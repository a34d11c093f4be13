//! How old the data of a surviving member is. A member that stopped weeks ago has older data than the last backup.

use chrono::{DateTime, SecondsFormat};

use super::survivors::{Remaining, Survivors};
use crate::backup::time_of;
use crate::core::error::{Error, Result};
use crate::core::node_paths::BACKUP_DIR;
use crate::ops::Site;

const HOUR_S: i64 = 3600;
const DAY_S: i64 = 24 * HOUR_S;

/// The clock of the host in seconds since the epoch.
fn now_on(site: &Site<'_>, host: &Remaining) -> Option<i64> {
    site.facts.hosts.get(&host.node.name).map(|facts| facts.now_s).filter(|now| *now != 0)
}

fn age_s(site: &Site<'_>, host: &Remaining) -> Option<i64> {
    Some(now_on(site, host)?.saturating_sub(host.data.changed_s?))
}

fn last_change(site: &Site<'_>, host: &Remaining) -> String {
    let Some(time) = host.data.changed_s.and_then(|seconds| DateTime::from_timestamp(seconds, 0)) else {
        return "at an unknown time".into();
    };
    let ago = match age_s(site, host) {
        Some(age @ 0..HOUR_S) => format!(" ({} min ago)", age / 60),
        Some(age @ HOUR_S..) => format!(" ({} days and {} h ago)", age / DAY_S, age % DAY_S / HOUR_S),
        _ => String::new(),
    };
    format!("at {}{ago}", time.to_rfc3339_opts(SecondsFormat::Secs, true))
}

/// A line about the database on this host.
pub(super) fn describe(site: &Site<'_>, host: &Remaining) -> String {
    let name = &host.node.name;
    if host.data.is_empty() {
        return format!("{name} has an empty database of etcd");
    }
    let revision = host.data.revision.map_or("unknown".into(), |revision| revision.to_string());
    format!("{name} has data of etcd, revision {revision}, last changed {}", last_change(site, host))
}

/// The warning for data that is older than a daily backup.
pub(super) fn warning(site: &Site<'_>, source: &Remaining) -> Option<String> {
    let is_old = age_s(site, source)? > DAY_S;
    is_old.then(|| format!("the data on {} is older than a day: a backup may be newer", source.node.name))
}

/// Errors (`Refused`): a control plane has a scheduled backup that is newer than the data of the source.
pub(super) fn refuse_newer_backup(site: &Site<'_>, survivors: &Survivors, source: &Remaining) -> Result<()> {
    let Some(changed) = source.data.changed_s else { return Ok(()) };
    let mut newer = Vec::new();
    for host in &survivors.0 {
        // The clocks of two hosts may differ a little, and a time in the future is that of a wrong one.
        let later = changed.saturating_add(HOUR_S)..=now_on(site, host).unwrap_or(i64::MAX);
        let is_later = |name: &&String| {
            time_of(&site.inv.cluster.name, name).is_some_and(|time| later.contains(&time.and_utc().timestamp()))
        };
        newer.extend(host.backups.iter().filter(is_later).map(|name| (name, &host.node.name)));
    }
    let Some((backup, holder)) = newer.into_iter().max() else { return Ok(()) };

    let name = &source.node.name;
    let message = format!("the data on {name} was last changed {}", last_change(site, source));
    Err(Error::refused(format!("{message}, and {holder} has a newer backup; nothing was changed"))
        .hint(format!("copy {BACKUP_DIR}/{backup} with its signature from {holder}, and run `provision etcd restore`"))
        .hint(format!("to use the older data, pass --from {name}")))
}
