//! A member of etcd without a quorum.

use serde_json::{Value, json};

use super::effect::{broken, done};
use super::machine::FakeFile;
use super::print::flag;
use super::world::World;
use crate::core::Digest;
use crate::core::node_paths::{ADMIN_CONF, KUBERNETES_DIR, RECOVERY_DIR, RECOVERY_PENDING};
use crate::host::Output;

impl World {
    fn etcd_data(&self, name: &str) -> Option<&FakeFile> {
        let files = &self.machines.get(name)?.files;
        files.get("/var/lib/provision-etcd/member").or(files.get("/var/lib/etcd/member"))
    }

    fn own_list(&self) -> String {
        let member = |name: &String| {
            Some(json!({ "name": name, "peerURLs": [format!("https://{}:2380", self.machines.get(name)?.address)] }))
        };
        format!("members={}\n", self.etcd.keys().filter_map(member).collect::<Value>())
    }

    /// The data of the member, or else its copy. Its revision is its length.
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
        let data =
            self.surviving_data(name).map(|data| format!("revision={}\n{}", data.content.len(), self.own_list()));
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
        let list = if self.etcd_up(name) { self.own_list() } else { String::new() };
        [api, flag("data", self.etcd_data(name).is_some()), self.etcd_quorum(name), list].concat()
    }
}
