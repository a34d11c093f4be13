//! A member of etcd without a quorum.

use serde_json::{Value, json};

use super::machine::FakeFile;
use super::print::flag;
use super::world::World;
use crate::core::node_paths::ADMIN_CONF;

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

    /// Returns the output of the probe `vitals`.
    pub(super) fn vitals(&self, name: &str) -> String {
        let has_credentials = self.machines.get(name).is_some_and(|machine| machine.has(ADMIN_CONF));
        let api = if has_credentials { flag("api", self.through_admin(name).is_ok()) } else { "api=none\n".into() };
        let list = if self.etcd_up(name) { self.own_list() } else { String::new() };
        [api, flag("data", self.etcd_data(name).is_some()), self.etcd_quorum(name), list].concat()
    }
}
