//! The unit of the scheduled backups.

use chrono::DateTime;

use super::effect::done;
use super::world::World;
use crate::backup::{ca_id, file_name};
use crate::cluster::state::ca_digests;
use crate::core::node_paths::{BACKUP_DIR, CLUSTER_CA, PROVISION_PROGRAM, SNAPSHOT_SERVICE_FILE, SNAPSHOT_SETTINGS};
use crate::host::Output;

impl World {
    /// Writes an empty backup, if the machine has all that the unit needs.
    pub(super) fn scheduled_backup(&mut self, name: &str, now: u64) -> Output {
        let serves = self.api_up(name);
        let Some(m) = self.machines.get_mut(name) else { return done("") };

        let settings: toml::Table = m.text(SNAPSHOT_SETTINGS).parse().unwrap_or_default();
        let cluster = settings.get("cluster").and_then(|cluster| cluster.get("name")?.as_str());
        let ca = ca_digests(m.text(CLUSTER_CA).as_bytes()).into_iter().next();
        let is_ready = serves && m.has(PROVISION_PROGRAM) && m.has(SNAPSHOT_SERVICE_FILE);
        let Some((cluster, ca)) = cluster.zip(ca).filter(|_| is_ready) else { return done("the unit has failed\n") };

        let file = file_name(cluster, ca_id(&ca), DateTime::UNIX_EPOCH, true);
        m.write(&format!("{BACKUP_DIR}/{file}"), b"", 0o600, now);
        done("")
    }
}
