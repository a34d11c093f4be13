//! The newest scheduled backup of a control plane, and its last drill.

use serde::Serialize;

use super::input::StatusInput;
use crate::backup::{DrillRecord, Drilled, time_of};
use crate::cluster::state::files::file::text;
use crate::core::node_paths::{BACKUP_DIR, DRILL_RESULT, EXPORT_RESULT};
use crate::host::{Answer, Probe};
use crate::inventory::Node;

/// A backup without a drill for this time was not tested: its drill was killed.
const DRILL_ENDS_S: i64 = 3600;

/// The clock of a host is read at most this long before its backups are listed, in seconds.
const CLOCK_READ_S: i64 = 600;

/// The scheduled backups of a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Backups {
    /// The name of the newest backup's file. `None` when there is no backup yet.
    pub newest: Option<String>,
    /// The age of the newest backup in seconds, by the host's clock.
    pub age_s: Option<i64>,
    /// The last drill. `None` when there was none, or the inventory turns drills off.
    pub drill: Option<LastDrill>,
    /// Whether the newest backup was not restored in a drill, although it should have been.
    pub unproved: bool,
    /// Why the command of `backup.export` has not copied the newest backup off the host.
    pub export_failure: Option<String>,
}

/// The last drill of a control plane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LastDrill {
    /// The name of the file of the tested backup.
    pub backup: String,
    /// The seconds since the end of the drill, by the host's clock.
    pub age_s: i64,
    /// The result.
    #[serde(flatten)]
    pub drilled: Drilled,
}

/// The probes of a control plane that creates scheduled backups.
#[must_use]
pub fn backup_probes() -> [Probe; 3] {
    [Probe::Dir(BACKUP_DIR.into()), Probe::Content(DRILL_RESULT.into()), Probe::Content(EXPORT_RESULT.into())]
}

/// Returns the backups of a host. `None` when it creates none or did not answer.
pub(super) fn backups(seen: &StatusInput<'_>, node: &Node) -> Option<Backups> {
    let settings = &seen.inv.backup;
    if settings.schedule.is_none() || !node.role.is_control_plane() {
        return None;
    }
    let now = seen.facts.hosts.get(&node.name).map(|host| host.now_s).filter(|now| *now != 0)?;
    let [files, record, export] = backup_probes().map(|probe| seen.answers.get(&node.name)?.get(&probe));
    let names = match files? {
        Answer::Dir(names) => names.as_slice(),
        _ => &[],
    };
    let cluster = &seen.inv.cluster.name;
    let all = names.iter().filter_map(|name| Some((time_of(cluster, name)?, name)));
    // A backup from a clock that was ahead would count as new until its time has passed.
    let newest = all.filter(|(at, _)| at.and_utc().timestamp() <= now.saturating_add(CLOCK_READ_S)).max();
    let record = match record? {
        Answer::File(file) if settings.drills() => file.content.as_deref().and_then(DrillRecord::parse),
        _ => None,
    };
    let drill = record.map(|DrillRecord { backup, at_s, drilled, .. }| LastDrill {
        backup,
        age_s: now.saturating_sub(at_s),
        drilled,
    });
    let age_s = newest.map(|(at, _)| now.saturating_sub(at.and_utc().timestamp()));
    let newest = newest.map(|(_, name)| name.clone());
    let failed = drill.as_ref().is_some_and(|drill| !drill.drilled.is_proved());
    let tested = drill.as_ref().is_some_and(|drill| Some(&drill.backup) == newest.as_ref());
    let unproved = failed || (settings.drills() && !tested && age_s.is_some_and(|age| age > DRILL_ENDS_S));
    let due = newest.as_deref().filter(|_| age_s.is_some_and(|age| age > DRILL_ENDS_S));
    let export_failure = settings.export.as_ref().and_then(|_| export_failure(export.and_then(text).as_deref(), due));
    Some(Backups { newest, age_s, drill, unproved, export_failure })
}

/// `result` is the content of [`EXPORT_RESULT`], and `due` the newest backup when its export must have ended.
fn export_failure(result: Option<&str>, due: Option<&str>) -> Option<String> {
    let (name, status) = result.and_then(|line| line.trim().split_once(' ')).unzip();
    match status.map(str::parse::<u8>) {
        Some(Ok(0)) | None => due.filter(|due| name != Some(due)).map(|_| "its export did not run".into()),
        Some(Ok(status)) => Some(format!("its export failed with exit {status}")),
        Some(Err(_)) => Some("the result of its export is unreadable".into()),
    }
}

impl Backups {
    /// Returns the age of the newest backup, the result of the last drill, and a failure of its export.
    pub(super) fn words(&self) -> String {
        match &self.export_failure {
            Some(failure) => format!("{}; {failure}: see `journalctl -u provision-etcd-snapshot`", self.drill_words()),
            None => self.drill_words(),
        }
    }

    fn drill_words(&self) -> String {
        let Some(backup) = self.age_s else { return "no backup yet".to_owned() };
        let backup = format!("{} old", age(backup));
        let Some(drill) = &self.drill else {
            return if self.unproved { format!("{backup}, not tested") } else { backup };
        };
        let when = format!("{} ago", age(drill.age_s));
        let older = if Some(&drill.backup) == self.newest.as_ref() { "" } else { "an earlier one " };
        match &drill.drilled {
            Drilled::Proved { .. } => format!("{backup}, {older}restored in a drill {when}"),
            Drilled::Skipped { reason } => format!("{backup}, {older}not tested {when}: {reason}"),
            Drilled::Failed { reason } => format!("{backup}, {older}not restored in a drill {when}: {reason}"),
        }
    }
}

/// Returns an age like `5 h`. A clock that was set back gives `0 min`.
#[must_use]
pub fn age(seconds: i64) -> String {
    match seconds.max(0) {
        s if s < 2 * 3600 => format!("{} min", s / 60),
        s if s < 2 * 86_400 => format!("{} h", s / 3600),
        s => format!("{} days", s / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::export_failure;

    #[test]
    fn export_that_failed_or_did_not_run_is_named() {
        assert_eq!(export_failure(Some("new 0\n"), Some("new")), None);
        assert_eq!(export_failure(Some("old 0\n"), None), None);
        for (result, words) in [
            (Some("new 7\n"), "exit 7"),
            (Some("old 0"), "did not run"),
            (None, "did not run"),
            (Some("new x"), "unreadable"),
        ] {
            assert!(export_failure(result, Some("new")).is_some_and(|failure| failure.contains(words)), "{result:?}");
        }
    }
}
