//! A member of etcd without a quorum.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::effect::{broken, done};
use super::machine::{FakeFile, Machine};
use super::print::flag;
use super::world::World;
use crate::core::Digest;
use crate::core::node_paths::{ADMIN_CONF, KUBELET_CONF, KUBERNETES_DIR, RECOVERY_DIR, RECOVERY_PENDING, RESTORING};
use crate::host::Output;

/// The record of the cluster that a restore has created on a machine.
pub(super) const REBUILT: &str = "/var/lib/provision/etcd-rebuilt";
/// The content of a database in which nothing was stored.
pub const EMPTY_DATABASE: &[u8] = b"0";

impl Machine {
    pub(super) fn is_restoring(&self) -> bool {
        let has_copies = self.has(RECOVERY_PENDING) && self.has(&format!("{RECOVERY_DIR}/pki/ca.crt"));
        self.has(RESTORING) || has_copies && !self.has(KUBELET_CONF)
    }

    pub(super) fn is_recovering(&self) -> bool {
        let names = |command: &str| self.text(RESTORING).lines().any(|line| line == command);
        self.is_restoring() && (names("recovery") || self.has(RECOVERY_PENDING) && !names("restore"))
    }
}

/// The start of a write-ahead log in the cluster with this id, in base64.
fn log_of(cluster: u8) -> String {
    let checksum = [4, 0, 0, 0, 0, 0, 0, 0x84, 0x08, 4, 0x10, 0, 0, 0, 0, 0];
    let metadata = [10, 0, 0, 0, 0, 0, 0, 0x86, 0x08, 1, 0x10, 0, 0x1a, 4, 0x08, 1, 0x10, cluster];
    STANDARD.encode([&checksum[..], &metadata].concat())
}

impl World {
    /// Returns the output of the probe `etcd-cluster`.
    pub(super) fn etcd_cluster(&self, name: &str) -> String {
        const FORMER: u8 = 1;
        const PRESENT: u8 = 2;
        let id = if self.former_etcd.contains_key(name) { FORMER } else { PRESENT };

        let is_rebuilt = self.machines.get(name).is_some_and(|machine| machine.has(REBUILT));
        let rebuilt = is_rebuilt.then(|| format!("rebuilt={}\n", log_of(PRESENT)));
        let log = self.etcd_data(name).map(|_| format!("log={}\n", log_of(id)));
        rebuilt.into_iter().chain(log).collect()
    }

    fn etcd_data(&self, name: &str) -> Option<&FakeFile> {
        let files = &self.machines.get(name)?.files;
        files.get("/var/lib/provision-etcd/member").or(files.get("/var/lib/etcd/member"))
    }

    fn own_list(&self, host: &str) -> String {
        let member = |name: &String| {
            Some(json!({ "name": name, "peerURLs": [format!("https://{}:2380", self.machines.get(name)?.address)] }))
        };
        let names = self.former_etcd.get(host).cloned().unwrap_or_else(|| self.etcd.keys().cloned().collect());
        format!("members={}\n", names.iter().filter_map(member).collect::<Value>())
    }

    /// The data of the member, or else its copy. Longer data has a higher revision.
    fn surviving_data(&self, name: &str) -> Option<&FakeFile> {
        let pending = self.machines.get(name).filter(|machine| machine.has(RECOVERY_PENDING));
        self.etcd_data(name).or_else(|| pending?.files.get(&format!("{RECOVERY_DIR}/snapshot.db")))
    }

    /// Returns the output of the probe `survivor`.
    pub(super) fn survivor(&self, name: &str) -> String {
        let has_keys = self
            .machines
            .get(name)
            .is_some_and(|machine| machine.has(RECOVERY_PENDING) && machine.has(&format!("{RECOVERY_DIR}/pki/ca.crt")));
        // The data of a new cluster has no content here.
        let revision = |data: &FakeFile| if data.content == EMPTY_DATABASE { 0 } else { data.content.len() + 2 };
        let describe =
            |data: &FakeFile| format!("revision={}\nwritten={}\n{}", revision(data), data.mtime, self.own_list(name));
        let data = self.surviving_data(name).map(describe);
        [flag("copied_keys", has_keys), flag("data", data.is_some()), data.unwrap_or_default()].concat()
    }

    /// Imitates the script that copies the data. Restored data has the name of its member in a first line.
    pub(super) fn copy_etcd_data(&mut self, name: &str, args: &[&str], now: u64) -> Output {
        let file = match args {
            [_, ""] => self.surviving_data(name),
            _ => args.last().and_then(|path| self.machines.get(name)?.files.get(*path)),
        };
        let data = file.and_then(|file| file.content.rsplit(|byte| *byte == b'\n').next()).map(<[u8]>::to_vec);
        let Some((data, machine)) = data.zip(self.machines.get_mut(name)) else { return broken(1, "no data") };

        let status = format!(
            "{}\n{}\n{}\n",
            json!({ "revision": data.len(), "totalKey": 1 }),
            data.len(),
            Digest::of(&data).hex()
        );
        for (file, content) in [("snapshot.db", &data[..]), ("status", status.as_bytes()), ("pending", b"")] {
            machine.write(&format!("{RECOVERY_DIR}/{file}"), content, 0o600, now);
        }
        done("")
    }

    /// Imitates the script that copies the CAs.
    pub(super) fn copy_keys(&mut self, name: &str, args: &[&str], now: u64) -> Output {
        let Some(machine) = self.machines.get_mut(name) else { return broken(255, "no machine") };
        for path in args.iter().skip(1) {
            let copy = path.replacen(KUBERNETES_DIR, RECOVERY_DIR, 1);
            let Some(file) = machine.files.get(*path).or(machine.files.get(&copy)) else {
                return broken(1, format!("there is no {path}"));
            };
            machine.write(&copy, &file.content.clone(), 0o600, now);
        }
        machine.write(RECOVERY_PENDING, b"", 0o600, now);
        done("")
    }

    /// Returns the output of the probe `vitals`.
    pub(super) fn vitals(&self, name: &str) -> String {
        let has_credentials = self.machines.get(name).is_some_and(|machine| machine.has(ADMIN_CONF));
        let api = if has_credentials { flag("api", self.through_admin(name).is_ok()) } else { "api=none\n".into() };
        let runs = self.etcd_up(name) || self.former_etcd.contains_key(name);
        let list = if runs { self.own_list(name) } else { String::new() };

        let data = self.etcd_data(name);
        let empty = flag("empty", data.is_some_and(|data| data.content == EMPTY_DATABASE));
        [api, flag("data", data.is_some()), empty, self.etcd_quorum(name), list].concat()
    }
}
